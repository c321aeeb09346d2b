//! Keeps the fields of a stored state that this release's type ignores.
//!
//! Serde cannot report them inside flattened structs and tagged enums, so this compares the stored JSON with what the loaded
//! value writes. A field stays with the keys that lead to it, and in a list with its element's known contents. If its object is
//! gone and another has changed, the object may have moved, and the change is refused.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::ValueError;
use super::tree::Tree;

/// A value that no type expects.
const JUNK: &str = "[[[0.5]],true]";

impl Tree {
    fn has_object(&self) -> bool {
        match self {
            Tree::Scalar(_) => false,
            Tree::List(items) => items.iter().any(Tree::has_object),
            Tree::Object(..) => true,
        }
    }

    /// Returns whether both have the same values in the fields that they share.
    fn agrees_with(&self, other: &Tree) -> bool {
        match (self, other) {
            (Tree::Object(ours, _), Tree::Object(theirs, _)) => {
                ours.iter().all(|(name, value)| theirs.get(name).is_none_or(|other| value.agrees_with(other)))
            }
            (Tree::List(ours), Tree::List(theirs)) => {
                ours.len() == theirs.len() && pair(ours, theirs).iter().all(Option::is_some)
            }
            _ => self == other,
        }
    }

    pub(super) fn field(&self, name: &str) -> Option<&Tree> {
        if let Tree::Object(fields, _) = self { fields.get(name) } else { None }
    }

    /// Returns how many of an object's fields are new or have another value.
    fn changed_fields(&self, old: &Tree) -> usize {
        let Tree::Object(fields, _) = self else { return 0 };
        fields.iter().filter(|(name, value)| old.field(name).map(Tree::sorted) != Some(value.sorted())).count()
    }

    /// Returns whether an object below this is new or has a new value. Losing objects does not count.
    fn adds_object_to(&self, old: &Tree, depth: usize) -> bool {
        match (self, old) {
            (Tree::Object(new, _), Tree::Object(old, _)) => new.iter().any(|(name, value)| match old.get(name) {
                Some(old) if old.has_object() => value.adds_object_to(old, depth + 1),
                old => value.has_object() || (depth > 0 && old.map(Tree::sorted) != Some(value.sorted())),
            }),
            (Tree::List(new), Tree::List(old)) => {
                let old = group(old);
                group(new)
                    .iter()
                    .any(|(item, places)| item.has_object() && places.len() > old.get(item).map_or(0, Vec::len))
            }
            _ => self.has_object(),
        }
    }

    /// Returns a copy in which one node, which is found by its address, is a value that no type expects.
    fn spoil(&self, node: &Tree) -> Tree {
        match self {
            _ if std::ptr::eq(self, node) => Tree::Scalar(JUNK.to_owned()),
            Tree::Scalar(_) => self.clone(),
            Tree::List(items) => Tree::List(items.iter().map(|item| item.spoil(node)).collect()),
            Tree::Object(fields, order) => Tree::Object(
                fields.iter().map(|(name, value)| (name.clone(), value.spoil(node))).collect(),
                order.clone(),
            ),
        }
    }
}

/// Returns the places of equal elements.
fn group(items: &[Tree]) -> BTreeMap<Tree, Vec<usize>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (index, item) in items.iter().enumerate() {
        groups.entry(item.sorted()).or_default().push(index);
    }
    groups
}

/// Returns the place in `known` of each stored element.
fn pair(stored: &[Tree], known: &[Tree]) -> Vec<Option<usize>> {
    let mut free: VecDeque<usize> = (0..known.len()).collect();
    stored.iter().map(|item| free.remove(free.iter().position(|place| item.agrees_with(&known[*place]))?)).collect()
}

/// The unknown fields in and below one value.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Unknown {
    own: BTreeMap<String, Tree>,
    in_fields: BTreeMap<String, Unknown>,
    /// By an element's sorted contents, with an entry for each element that has those.
    in_elements: BTreeMap<Tree, Vec<Unknown>>,
}

impl Unknown {
    /// Compares what was stored with what is known. `rewrite` reads a text as the type, and returns what that writes.
    pub(super) fn find(
        stored: &Tree,
        known: &Tree,
        rewrite: &dyn Fn(&str) -> Option<String>,
    ) -> Result<Option<Unknown>, ValueError> {
        let is_same = &|text: &str| {
            let copy =
                rewrite(text).filter(|copy| copy.matches(JUNK).count() == known.to_string().matches(JUNK).count());
            let Some(copy) = copy.and_then(|copy| Tree::parse(&copy).ok()) else { return false };
            // A field that was not stored can have another default each time.
            let stored_paths = BTreeSet::from_iter(stored.leaves().into_iter().map(|leaf| leaf.path));
            let changed = known.leaves_beyond(&copy);
            !changed.iter().any(|leaf| stored_paths.contains(&leaf.path))
        };
        let unknown = Search { root: stored, is_same, verdicts: BTreeMap::new() }.compare(stored, known)?;
        Ok(unknown.first_name().is_some().then_some(unknown))
    }

    /// Adds the fields to `new`, which a request has made from `old`. Returns those that are still in it.
    pub(super) fn restore(&self, old: &Tree, new: &mut Tree) -> Result<Option<Unknown>, ValueError> {
        self.check_identity(old, new)?;
        let may_have_moved = new.adds_object_to(old, 0);
        let kept = self.insert(Some(new), may_have_moved)?;
        Ok(kept.first_name().is_some().then_some(kept))
    }

    /// Refuses a change that may have replaced a nested object, which would then get the fields of its predecessor.
    fn check_identity(&self, old: &Tree, new: &Tree) -> Result<(), ValueError> {
        for (name, below) in &self.in_fields {
            if let (Some(old), Some(new)) = (old.field(name), new.field(name)) {
                if !below.own.is_empty() && new.changed_fields(old) > 1 {
                    return below.reject_loss();
                }
                below.check_identity(old, new)?;
            }
        }
        Ok(())
    }

    fn insert(&self, tree: Option<&mut Tree>, may_have_moved: bool) -> Result<Unknown, ValueError> {
        let mut kept = Unknown::default();
        match tree {
            Some(Tree::Object(fields, order)) if self.in_elements.is_empty() => {
                for (name, unknown) in &self.in_fields {
                    kept.in_fields.insert(name.clone(), unknown.insert(fields.get_mut(name), may_have_moved)?);
                }
                kept.own = self.own.clone();
                kept.own.retain(|name, _| !fields.contains_key(name));
                fields.extend(kept.own.clone());
                order.extend(kept.own.keys().cloned());
            }
            Some(Tree::List(items)) if !self.in_elements.is_empty() => {
                let mut groups = group(items);
                for (item, twins) in &self.in_elements {
                    let places = groups.remove(item).unwrap_or_default();
                    // If only some of the elements that look the same are gone, there is no telling which.
                    let is_unclear =
                        (1..twins.len()).contains(&places.len()) && twins.iter().any(|twin| *twin != twins[0]);
                    if is_unclear {
                        twins.iter().try_for_each(Unknown::reject_loss)?;
                    }
                    let mut remaining = Vec::new();
                    for (index, twin) in twins.iter().enumerate() {
                        remaining.push(twin.insert(places.get(index).map(|place| &mut items[*place]), may_have_moved)?);
                    }
                    remaining.resize_with(places.len(), Unknown::default);
                    kept.in_elements.insert(item.clone(), remaining);
                }
            }
            _ if may_have_moved => self.reject_loss()?,
            _ => {}
        }
        Ok(kept)
    }

    fn reject_loss(&self) -> Result<(), ValueError> {
        self.first_name().map_or(Ok(()), |name| Err(ValueError::WouldDrop(name.clone())))
    }

    pub(super) fn first_name(&self) -> Option<&String> {
        let mut below = self.in_fields.values().chain(self.in_elements.values().flatten());
        self.own.keys().next().or_else(|| below.find_map(Unknown::first_name))
    }
}

struct Search<'a> {
    root: &'a Tree,
    is_same: &'a dyn Fn(&str) -> bool,
    /// Whether a field is ignored next to these known ones. A long list asks the same for each element.
    verdicts: BTreeMap<(&'a str, Vec<&'a String>), bool>,
}

impl<'a> Search<'a> {
    fn compare(&mut self, stored: &'a Tree, known: &'a Tree) -> Result<Unknown, ValueError> {
        match (stored, known) {
            _ if !stored.has_object() || stored.sorted() == known.sorted() => Ok(Unknown::default()),
            (Tree::Object(stored, _), Tree::Object(known, _)) => self.compare_objects(stored, known),
            (Tree::List(stored), Tree::List(known)) => self.compare_lists(stored, known),
            _ => self.check_converted(stored).map(|()| Unknown::default()),
        }
    }

    fn compare_objects(
        &mut self,
        stored: &'a BTreeMap<String, Tree>,
        known: &'a BTreeMap<String, Tree>,
    ) -> Result<Unknown, ValueError> {
        let mut unknown = Unknown::default();
        for (name, value) in stored {
            if let Some(known) = known.get(name) {
                unknown.in_fields.insert(name.clone(), self.compare(value, known)?);
            } else if self.is_ignored(name, value, known) {
                unknown.own.insert(name.clone(), value.clone());
            } else {
                self.check_converted(value)?;
            }
        }
        unknown.in_fields.retain(|_, below| below.first_name().is_some());
        Ok(unknown)
    }

    fn compare_lists(&mut self, stored: &'a [Tree], known: &'a [Tree]) -> Result<Unknown, ValueError> {
        let mut unknown = Unknown::default();
        for (item, place) in stored.iter().zip(pair(stored, known)) {
            match place.map(|place| &known[place]) {
                Some(known) => unknown.in_elements.entry(known.sorted()).or_default().push(self.compare(item, known)?),
                None => self.check_converted(item)?,
            }
        }
        Ok(unknown)
    }

    /// Checks a value that the type reads, but writes under another name, in another form or not at all. An unknown field in
    /// it has no place to go.
    fn check_converted(&mut self, value: &'a Tree) -> Result<(), ValueError> {
        match value {
            Tree::Scalar(_) => Ok(()),
            Tree::List(items) => items.iter().try_for_each(|item| self.check_converted(item)),
            Tree::Object(fields, _) => {
                for (name, value) in fields {
                    if self.is_ignored(name, value, fields) {
                        return Err(ValueError::Unreadable(format!("this release cannot keep its field {name:?}")));
                    }
                    self.check_converted(value)?;
                }
                Ok(())
            }
        }
    }

    /// Tells an unknown field from an alias, or from one that is not written while it is empty.
    fn is_ignored(&mut self, name: &'a str, value: &Tree, siblings: &'a BTreeMap<String, Tree>) -> bool {
        let probe = || (self.is_same)(&self.root.spoil(value).to_string());
        *self.verdicts.entry((name, siblings.keys().take(32).collect())).or_insert_with(probe)
    }
}
