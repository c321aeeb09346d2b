//! Deprecated names that forward to their replacements.

use crate::Notebook;

impl Notebook {
    /// Deprecated name of [`Notebook::reuse_ids`].
    #[deprecated(since = "0.1.1", note = "use `reuse_ids`")]
    pub fn adopt(&mut self, old: &Notebook) {
        self.reuse_ids(old);
    }
}
