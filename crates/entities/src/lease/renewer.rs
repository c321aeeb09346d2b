//! The request with which a store lets many hosts renew their entries in one record at the same time.

use super::StoreFuture;

/// Whether a [`Renewer`] has found the text to replace.
pub type Renewed<'a> = StoreFuture<'a, bool>;

/// A lease store that can change a part of a record, whatever has happened to the rest.
pub trait Renewer: Send + Sync {
    /// Replaces `old` with `new` in the text with this name, in one atomic and durable step. `old` occurs at most once.
    fn renew<'a>(&'a self, name: &'a str, old: &'a str, new: &'a str) -> Renewed<'a>;

    /// Replaces a whole record, if the store has a better way than its `swap`. `heading` is a part of `new` that stays when other
    /// hosts write, and so shows later that this write was not lost.
    fn rewrite<'a>(&'a self, _name: &'a str, _old: &'a str, _new: &'a str, _heading: &'a str) -> Option<Renewed<'a>> {
        None
    }
}
