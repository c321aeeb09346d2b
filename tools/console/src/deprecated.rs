//! The names of version 0.1, which forward to the current ones.

#[cfg(feature = "observer")]
#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `ViewFormat`")]
pub use crate::ViewFormat as Form;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `GroupLeader`")]
pub type Outlet = crate::GroupLeader;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `EvalRequest`")]
pub type Text<'a> = crate::EvalRequest<'a>;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `EvalOptions`")]
pub type Style = crate::EvalOptions;

#[doc(hidden)]
#[deprecated(since = "0.1.1", note = "use `ReadLineFuture`")]
pub type Reading = crate::ReadLineFuture;
