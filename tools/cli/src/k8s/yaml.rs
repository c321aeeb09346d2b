//! Parses manifests into YAML trees that record the line number of every value.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::path::Path;
use std::rc::Rc;

use granit_parser::{Event, ScalarStyle, Span};

use super::source::{Source, has_extension, list_folder};
use super::yaml_limits;

pub(crate) const EXTENSIONS: &[&str] = &["yaml", "yml"];

/// A line in a file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Location {
    pub(crate) file: Rc<str>,
    /// The line number, starting at 1.
    pub(crate) line: usize,
}

impl Location {
    pub(crate) fn with<T>(&self, value: T) -> Located<T> {
        Located { value, location: self.clone() }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

/// A value and its location in a file.
#[derive(Debug, Clone)]
pub(crate) struct Located<T> {
    pub(crate) value: T,
    pub(crate) location: Location,
}

/// A YAML value. Numbers and booleans are kept as text, because the key determines their meaning.
#[derive(Debug, Clone)]
pub(crate) struct Yaml {
    pub(crate) location: Location,
    value: Value,
}

#[derive(Debug, Clone)]
enum Value {
    Text(String),
    List(Vec<Yaml>),
    /// Each value records the line of its key.
    Map(Vec<(String, Yaml)>),
    Null,
}

impl Yaml {
    /// Returns the value at a dot-separated path of keys.
    pub(crate) fn get(&self, path: &str) -> Option<&Yaml> {
        path.split('.').try_fold(self, |yaml, key| {
            let Value::Map(entries) = &yaml.value else {
                return None;
            };
            entries.iter().find(|(name, _)| name == key).map(|(_, value)| value)
        })
    }

    pub(crate) fn text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text) } else { None }
    }

    /// Returns the text at a path.
    pub(crate) fn text_at(&self, path: &str) -> Option<&str> {
        self.get(path)?.text()
    }

    /// Returns the elements, or an empty slice if this is not a list.
    pub(crate) fn list(&self) -> &[Yaml] {
        if let Value::List(list) = &self.value { list } else { &[] }
    }

    /// Returns the elements of the list at a path.
    pub(crate) fn list_at(&self, path: &str) -> &[Yaml] {
        self.get(path).map_or(&[], Yaml::list)
    }

    /// Returns the entries, or nothing if this is not a map.
    pub(crate) fn entries(&self) -> impl Iterator<Item = (&str, &Yaml)> {
        let entries: &[_] = if let Value::Map(entries) = &self.value { entries } else { &[] };
        entries.iter().map(|(key, value)| (key.as_str(), value))
    }

    pub(crate) fn located(&self) -> Option<Located<String>> {
        Some(self.location.with(self.text()?.to_owned()))
    }

    pub(crate) fn kind(&self) -> &str {
        self.text_at("kind").unwrap_or_default()
    }

    pub(crate) fn name(&self) -> &str {
        self.text_at("metadata.name").unwrap_or_default()
    }

    pub(crate) fn namespace_or<'y>(&'y self, default: &'y str) -> &'y str {
        self.text_at("metadata.namespace").unwrap_or(default)
    }

    /// Returns the location of the resource's name, or of the document if it has no name.
    pub(crate) fn name_location(&self) -> &Location {
        &self.get("metadata.name").unwrap_or(self).location
    }
}

/// Parses a file, or the YAML files in a folder. A `List` resource follows its items.
pub(crate) fn read_manifests(path: &Path) -> Result<Vec<Yaml>, String> {
    let mut files = vec![path.to_owned()];
    if path.is_dir() {
        files = list_folder(path)?;
        files.retain(|file| has_extension(file, EXTENSIONS));
    }
    let mut documents = Vec::new();
    for file in &files {
        for document in parse(&Source::read(file)?)? {
            if document.kind() == "List" {
                documents.extend_from_slice(document.list_at("items"));
            }
            documents.push(document);
        }
    }
    if documents.iter().all(|document| matches!(document.kind(), "" | "Kustomization" | "List")) {
        return Err(format!(
            "{} has no manifests; pass a folder that contains .yaml or .yml files, or pipe the output of \
             `helm template` or `kubectl kustomize` to `beamline k8s check -`",
            path.display()
        ));
    }
    Ok(documents)
}

fn parse(Source { name, text, .. }: &Source) -> Result<Vec<Yaml>, String> {
    let mut builder =
        TreeBuilder { file: name.clone(), open: Vec::new(), anchors: HashMap::new(), documents: Vec::new() };
    yaml_limits::read(text, |event, span| builder.receive(event, span)).map_err(|error| {
        let advice =
            if text.contains("{{") { "; for a chart, run: helm template CHART | beamline k8s check -" } else { "" };
        format!("{name}:{}: invalid YAML: {}{advice}", error.marker().line(), error.info())
    })?;
    Ok(builder.documents)
}

/// Builds the documents from the parser's events.
struct TreeBuilder {
    file: Rc<str>,
    open: Vec<OpenCollection>,
    anchors: HashMap<usize, Yaml>,
    documents: Vec<Yaml>,
}

/// A list or map that has not ended yet. In a map, keys and values alternate.
struct OpenCollection {
    location: Location,
    /// The id is 0 if the collection has no anchor.
    anchor_id: usize,
    items: Vec<Yaml>,
}

impl TreeBuilder {
    fn receive(&mut self, event: Event<'_>, span: Span) {
        let location = Location { file: self.file.clone(), line: span.start.line() };
        match event {
            Event::SequenceStart { anchor_id, .. } | Event::MappingStart { anchor_id, .. } => {
                self.open.push(OpenCollection { location, anchor_id, items: Vec::new() });
            }
            Event::SequenceEnd { .. } => self.close(Value::List),
            Event::MappingEnd { .. } => self.close(|items| Value::Map(merge(pair_up(items)))),
            Event::Scalar { value, style, anchor_id, tag, .. } => {
                let is_text = !matches!(style, ScalarStyle::Plain { .. })
                    || tag.is_some_and(|tag| tag.is_yaml_core_schema_tag("str"));
                let value = match &*value {
                    "" | "~" | "null" | "Null" | "NULL" if !is_text => Value::Null,
                    "True" | "TRUE" | "False" | "FALSE" if !is_text => Value::Text(value.to_lowercase()),
                    _ => Value::Text(value.into_owned()),
                };
                self.add(Yaml { location, value }, anchor_id);
            }
            Event::Alias { anchor_id, .. } => {
                let value = self.anchors.get(&anchor_id).map_or(Value::Null, |yaml| yaml.value.clone());
                self.add(Yaml { location, value }, 0);
            }
            _ => {}
        }
    }

    fn close(&mut self, value: impl FnOnce(Vec<Yaml>) -> Value) {
        if let Some(OpenCollection { location, anchor_id, items }) = self.open.pop() {
            self.add(Yaml { location, value: value(items) }, anchor_id);
        }
    }

    fn add(&mut self, yaml: Yaml, anchor_id: usize) {
        if anchor_id != 0 {
            self.anchors.insert(anchor_id, yaml.clone());
        }
        match self.open.last_mut() {
            Some(parent) => parent.items.push(yaml),
            None => self.documents.push(yaml),
        }
    }
}

/// Turns alternating keys and values into entries. YAML forbids duplicate keys, but kubectl uses the last one.
fn pair_up(mut items: Vec<Yaml>) -> Vec<(String, Yaml)> {
    let mut keys = HashSet::new();
    let mut entries = Vec::new();
    while let (Some(mut value), Some(key)) = (items.pop(), items.pop()) {
        // A block starts on the line after its key, but findings should point to the key.
        value.location.line = key.location.line;
        let key = key.text().unwrap_or_default().to_owned();
        if keys.insert(key.clone()) {
            entries.push((key, value));
        }
    }
    entries.reverse();
    entries
}

/// Replaces the merge key `<<` with the entries of the maps that it refers to. Existing keys take precedence.
fn merge(mut entries: Vec<(String, Yaml)>) -> Vec<(String, Yaml)> {
    let Some(at) = entries.iter().position(|(key, _)| key == "<<") else {
        return entries;
    };
    let (_, merged) = entries.remove(at);
    let mut keys: HashSet<String> = entries.iter().map(|(key, _)| key.clone()).collect();
    for (key, value) in merged.entries().chain(merged.list().iter().flat_map(Yaml::entries)) {
        if keys.insert(key.to_owned()) {
            entries.push((key.to_owned(), value.clone()));
        }
    }
    entries
}
