//! Proper and improper lists.

use std::borrow::Cow;

use crate::free::free_children;
use crate::{Binary, Term, clone, equal};

/// A proper list.
///
/// A list that was encoded as bytes (a charlist, iodata or a short list of small integers) keeps that compact form in
/// memory.
#[derive(Debug)]
pub struct List(Elements);

#[derive(Debug)]
enum Elements {
    Terms(Box<[Term]>),
    Bytes(Binary),
}

impl List {
    /// Creates a list from its elements.
    pub fn new(elements: impl IntoIterator<Item = Term>) -> List {
        List(Elements::Terms(elements.into_iter().collect()))
    }

    /// Creates a list with one integer per byte.
    pub fn from_bytes(bytes: impl Into<Binary>) -> List {
        List(Elements::Bytes(bytes.into()))
    }

    /// Returns the number of elements.
    pub fn len(&self) -> usize {
        match &self.0 {
            Elements::Terms(terms) => terms.len(),
            Elements::Bytes(bytes) => bytes.len(),
        }
    }

    /// Returns `true` if the list is `[]`.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the element at the zero-based `index`.
    pub fn get(&self, index: usize) -> Option<Cow<'_, Term>> {
        match &self.0 {
            Elements::Terms(terms) => terms.get(index).map(Cow::Borrowed),
            Elements::Bytes(bytes) => bytes.get(index).map(|byte| Cow::Owned(Term::Integer(i64::from(*byte)))),
        }
    }

    /// Returns an iterator over the elements.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = Cow<'_, Term>> {
        (0..self.len()).map(|index| self.get(index).unwrap_or(Cow::Owned(Term::Integer(0))))
    }

    /// Returns the elements as a slice, or `None` if the list is stored as bytes.
    pub(crate) fn terms(&self) -> Option<&[Term]> {
        match &self.0 {
            Elements::Terms(terms) => Some(terms),
            Elements::Bytes(_) => None,
        }
    }

    /// Moves the elements out. A list that is stored as bytes is copied instead.
    pub(crate) fn take_terms(&mut self) -> Vec<Term> {
        match &mut self.0 {
            Elements::Terms(terms) => std::mem::take(terms).into_vec(),
            Elements::Bytes(bytes) => bytes.iter().map(|byte| Term::Integer(i64::from(*byte))).collect(),
        }
    }

    /// Clones the elements into a `Vec`.
    pub fn to_vec(&self) -> Vec<Term> {
        self.iter().map(Cow::into_owned).collect()
    }

    /// Returns the elements as bytes, if they are all integers from 0 to 255.
    pub fn as_bytes(&self) -> Option<Cow<'_, [u8]>> {
        match &self.0 {
            Elements::Bytes(bytes) => Some(Cow::Borrowed(bytes)),
            Elements::Terms(terms) => {
                let bytes: Option<Vec<u8>> =
                    terms.iter().map(|term| term.as_i64().and_then(|number| u8::try_from(number).ok())).collect();
                bytes.map(Cow::Owned)
            }
        }
    }

    /// Converts a charlist to a string. Returns `None` if an element is not a valid code point.
    pub fn to_text(&self) -> Option<String> {
        self.iter().map(|term| term.as_i64().and_then(|code| char::from_u32(u32::try_from(code).ok()?))).collect()
    }
}

impl From<Vec<Term>> for List {
    fn from(elements: Vec<Term>) -> List {
        List(Elements::Terms(elements.into()))
    }
}

impl From<Box<[Term]>> for List {
    fn from(elements: Box<[Term]>) -> List {
        List(Elements::Terms(elements))
    }
}

impl Clone for List {
    fn clone(&self) -> List {
        match &self.0 {
            Elements::Terms(terms) => List(Elements::Terms(clone::slice(terms))),
            Elements::Bytes(bytes) => List(Elements::Bytes(bytes.clone())),
        }
    }
}

impl Drop for List {
    fn drop(&mut self) {
        if let Elements::Terms(terms) = &mut self.0
            && !terms.is_empty()
        {
            free_children(std::mem::take(terms));
        }
    }
}

impl PartialEq for List {
    fn eq(&self, other: &List) -> bool {
        match (self.terms(), other.terms()) {
            (Some(one), Some(two)) => equal::slices(one, two),
            _ => self.len() == other.len() && self.as_bytes() == other.as_bytes(),
        }
    }
}

impl Eq for List {}

/// A list whose final tail is not `[]`, such as `[alias | Ref]`.
#[derive(PartialEq, Eq, Debug)]
pub struct ImproperList {
    /// The elements followed by the tail, in a single allocation.
    pub(crate) cells: Box<[Term]>,
}

/// The placeholder tail of a list that was emptied while being dropped.
static FREED: Term = Term::Integer(0);

impl ImproperList {
    /// Returns the elements before the `|`.
    pub fn elements(&self) -> &[Term] {
        self.cells.split_last().map_or(&[], |(_, elements)| elements)
    }

    /// Returns the term after the `|`.
    pub fn tail(&self) -> &Term {
        self.cells.last().unwrap_or(&FREED)
    }
}

impl Clone for ImproperList {
    fn clone(&self) -> ImproperList {
        ImproperList { cells: clone::slice(&self.cells) }
    }
}

impl Drop for ImproperList {
    fn drop(&mut self) {
        free_children(std::mem::take(&mut self.cells));
    }
}
