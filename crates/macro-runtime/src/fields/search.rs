//! Finds the fields of a state's type at any depth, also those that its default leaves out.

use std::collections::{BTreeSet, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::probe::{Found, Probe, SAMPLES, Sample, Step};
use super::{Fields, join};

/// The search goes level by level, and ends after this many places. The deeper ones are not compared.
const MAX_PLACES: usize = 2000;

/// It also ends at this depth, since a list of lists of itself has no end.
const MAX_DEPTH: usize = 16;

/// It only looks at this many elements of a tuple. An array with thousands can ask for one.
const MAX_ELEMENTS: usize = 32;

/// The search for a tagged variant's fields ends after this many positions in a row have shown no name.
const MAX_GAP: u64 = 8;

/// What the search needs of a type, so that little of it is compiled in the user's crate.
pub struct StateType {
    follow: fn(Probe<'_>) -> Found,
    accepts: fn(&str) -> bool,
    default: Value,
}

#[derive(Clone, Default)]
struct Place {
    name: String,
    steps: Vec<Step>,
    /// The structs and enums around it. A recursive type is only entered once.
    visitors: Vec<&'static str>,
}

impl Place {
    fn child(&self, name: String, step: Step) -> Place {
        Place { name, steps: [&self.steps[..], &[step]].concat(), visitors: self.visitors.clone() }
    }

    /// Returns its JSON pointer, unless it is inside a collection or an enum.
    fn pointer(&self) -> Option<String> {
        let mut pointer = String::new();
        for step in &self.steps {
            let Step::Field(name) = step else { return None };
            pointer += &format!("/{}", name.replace('~', "~0").replace('/', "~1"));
        }
        Some(pointer)
    }
}

impl StateType {
    /// Describes the type of a default state.
    pub fn of<T: Serialize + DeserializeOwned>(default: &T) -> StateType {
        let text = serde_json::to_string(default).unwrap_or_default();
        StateType {
            follow: |probe| probe.follow::<T>(),
            accepts: |text| serde_json::from_str::<T>(text).is_ok(),
            default: serde_json::from_str(&text).unwrap_or_default(),
        }
    }

    /// Returns its fields. A flattened struct can only confirm names, so it is also asked for those in `former`.
    pub fn fields(&self, former: &Fields) -> Fields {
        let mut fields = Fields::default();
        let mut places = VecDeque::from([Place::default()]);
        for _ in 0..MAX_PLACES {
            let Some(mut place) = places.pop_front().filter(|place| place.steps.len() < MAX_DEPTH) else { break };
            let names = match self.ask(&place) {
                Found::Struct { visitor, .. } | Found::Enum { visitor, .. } if place.visitors.contains(&visitor) => {
                    continue;
                }
                Found::Struct { visitor, fields } => {
                    place.visitors.push(visitor);
                    fields.iter().map(|name| (*name).to_owned()).collect()
                }
                Found::Flattened => match self.flattened_fields(&place, former) {
                    Some(names) => names,
                    None => continue,
                },
                Found::Enum { visitor, variants } => {
                    place.visitors.push(visitor);
                    for variant in variants {
                        places.push_back(place.child(join(&place.name, variant), Step::Variant(variant)));
                    }
                    continue;
                }
                Found::Collection => {
                    places.push_back(place.child(format!("{}[]", place.name), Step::Item));
                    continue;
                }
                Found::Tuple(length) => {
                    places.extend(self.elements(&place, length));
                    continue;
                }
                Found::Any => {
                    self.add_tagged_variants(&place, &mut fields);
                    continue;
                }
                _ => continue,
            };
            for name in &names {
                places.push_back(place.child(join(&place.name, name), Step::Field(name.clone())));
            }
            fields.0.insert(place.name, names);
        }
        fields
    }

    /// A hand-written `Deserialize` can panic on a sample, which must not stop the host.
    fn ask(&self, place: &Place) -> Found {
        catch_unwind(AssertUnwindSafe(|| (self.follow)(Probe::new(&place.steps)))).unwrap_or(Found::Nothing)
    }

    /// Returns the elements of a tuple, up to the first one that accepts no sample.
    fn elements(&self, tuple: &Place, length: usize) -> Vec<Place> {
        let element =
            |before: &[Sample]| tuple.child(join(&tuple.name, &before.len().to_string()), Step::Element(before.into()));
        let mut before = Vec::new();
        let mut elements = vec![element(&before)];
        while elements.len() < length.min(MAX_ELEMENTS) {
            let mut longer = SAMPLES.iter().map(|sample| [&before[..], &[*sample]].concat());
            let Some(next) = longer.find(|next| !matches!(self.ask(&element(next)), Found::Nothing)) else { break };
            before = next;
            elements.push(element(&before));
        }
        elements
    }

    /// Returns the names under which the struct rejects a value that no type expects. It ignores all others.
    fn flattened_fields(&self, place: &Place, former: &Fields) -> Option<BTreeSet<String>> {
        let pointer = place.pointer()?;
        let written = self.default.pointer(&pointer)?.as_object()?.keys();
        let mut names = BTreeSet::new();
        for name in written.chain(former.0.get(&place.name).into_iter().flatten()) {
            let mut spoiled = self.default.clone();
            spoiled.pointer_mut(&pointer)?[name] = json!([[[0.5]], true]);
            if !catch_unwind(|| (self.accepts)(&spoiled.to_string())).unwrap_or(false) {
                names.insert(name.clone());
            }
        }
        Some(names)
    }

    /// An internally tagged enum only names its tag, its variants and their fields in errors. Serde also accepts a field's
    /// position as its key, so a position that comes twice makes it name that field.
    fn add_tagged_variants(&self, place: &Place, fields: &mut Fields) {
        let offer = |entries: &[_]| self.ask(&place.child(String::new(), Step::Entries(entries.to_vec())));
        let Found::MissingField(tag) = offer(&[]) else { return };
        let Found::UnknownVariant(variants) = offer(&[(Sample::Text(tag), Sample::Text("\0"))]) else { return };
        for variant in variants {
            let mut names = BTreeSet::new();
            let mut position = 0;
            let mut end = MAX_GAP;
            while position < end {
                for sample in SAMPLES {
                    let field = (Sample::Number(position), sample);
                    let found = offer(&[(Sample::Text(tag), Sample::Text(variant)), field, field]);
                    if let Found::DuplicateField(name) = found
                        && names.insert(name.to_owned())
                    {
                        end = position + 1 + MAX_GAP;
                        break;
                    }
                }
                position += 1;
            }
            fields.0.insert(join(&place.name, variant), names);
        }
    }
}
