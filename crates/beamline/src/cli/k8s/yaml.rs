//! Parses manifests into YAML trees that record the line number of every value.

use std::fs;
use std::path::Path;
use std::rc::Rc;

use saphyr::{LoadableYamlNode, MarkedYamlOwned, ScalarOwned, YamlDataOwned};

/// A line in a file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Location {
    pub(super) file: Rc<str>,
    /// The line number, starting at 1.
    pub(super) line: usize,
}

/// A YAML value. Numbers and booleans are kept as text, because the key determines their meaning.
#[derive(Debug, Clone)]
pub(super) struct Yaml {
    pub(super) location: Location,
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
    pub(super) fn get(&self, path: &str) -> Option<&Yaml> {
        path.split('.').try_fold(self, |yaml, key| {
            let Value::Map(entries) = &yaml.value else { return None };
            entries.iter().find(|(name, _)| name == key).map(|(_, value)| value)
        })
    }

    pub(super) fn text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text) } else { None }
    }

    /// Returns the text at a path.
    pub(super) fn text_at(&self, path: &str) -> Option<&str> {
        self.get(path)?.text()
    }

    /// Returns the elements, or an empty slice if this is not a list.
    pub(super) fn list(&self) -> &[Yaml] {
        if let Value::List(list) = &self.value { list } else { &[] }
    }

    /// Returns the elements of the list at a path.
    pub(super) fn list_at(&self, path: &str) -> &[Yaml] {
        self.get(path).map_or(&[], Yaml::list)
    }

    /// Returns the entries, or nothing if this is not a map.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&str, &Yaml)> {
        let entries: &[_] = if let Value::Map(entries) = &self.value { entries } else { &[] };
        entries.iter().map(|(key, value)| (key.as_str(), value))
    }
}

/// Parses all `.yaml` and `.yml` files in a folder, in name order. A `List` resource is flattened into its items.
pub(super) fn read_folder(folder: &Path) -> Result<Vec<Yaml>, String> {
    let read_error = |path: &Path, error: &dyn std::fmt::Display| format!("cannot read {}: {error}", path.display());
    let entries = fs::read_dir(folder).map_err(|error| read_error(folder, &error))?;
    let mut files: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    files.retain(|file| file.extension().is_some_and(|extension| extension == "yaml" || extension == "yml"));
    files.sort();
    let mut documents = Vec::new();
    for file in &files {
        let text = fs::read_to_string(file).map_err(|error| read_error(file, &error))?;
        documents.extend(read(&text, &file.display().to_string())?);
    }
    if documents.is_empty() {
        return Err(format!("{} has no manifests; pass a folder that contains .yaml or .yml files", folder.display()));
    }
    Ok(documents)
}

/// Parses the documents in one file.
pub(super) fn read(text: &str, file: &str) -> Result<Vec<Yaml>, String> {
    let documents = MarkedYamlOwned::load_from_str(text)
        .or_else(|_| MarkedYamlOwned::load_from_str(&indent_closing_brackets(text)));
    let documents = documents.map_err(|error| {
        let marker = error.marker();
        format!("{file}:{}: invalid YAML: {}", marker.line(), error.info())
    })?;
    let file: Rc<str> = file.into();
    let mut all = Vec::new();
    for document in documents {
        let document = convert(document, &file);
        match document.text_at("kind") {
            Some("List") => all.extend(document.list_at("items").iter().cloned()),
            Some(_) => all.push(document),
            None => {}
        }
    }
    Ok(all)
}

/// Indents closing brackets without changing line numbers. YAML requires the indent, but the Kubernetes parser also
/// accepts a bracket directly below its key.
fn indent_closing_brackets(text: &str) -> String {
    let lines =
        text.lines().map(|line| if line.trim_start().starts_with([']', '}']) { ["  ", line] } else { ["", line] });
    lines.flat_map(|[indent, line]| [indent, line, "\n"]).collect()
}

fn convert(yaml: MarkedYamlOwned, file: &Rc<str>) -> Yaml {
    let location = Location { file: file.clone(), line: yaml.span.start.line() };
    let value = match yaml.data {
        YamlDataOwned::Value(scalar) => text(scalar),
        YamlDataOwned::Representation(text, ..) => Value::Text(text),
        YamlDataOwned::Sequence(list) => Value::List(list.into_iter().map(|yaml| convert(yaml, file)).collect()),
        YamlDataOwned::Mapping(map) => {
            let entries = map.into_iter().map(|(key, value)| {
                let line = key.span.start.line();
                let mut value = convert(value, file);
                // A block starts on the line after its key, but findings should point to the key.
                value.location.line = line;
                (convert(key, file).text().unwrap_or_default().to_owned(), value)
            });
            Value::Map(entries.collect())
        }
        YamlDataOwned::Tagged(_, inner) => return convert(*inner, file),
        YamlDataOwned::Alias(_) | YamlDataOwned::BadValue => Value::Null,
    };
    Yaml { location, value }
}

fn text(scalar: ScalarOwned) -> Value {
    match scalar {
        ScalarOwned::Null => Value::Null,
        ScalarOwned::Boolean(boolean) => Value::Text(boolean.to_string()),
        ScalarOwned::Integer(number) => Value::Text(number.to_string()),
        ScalarOwned::FloatingPoint(number) => Value::Text(number.to_string()),
        ScalarOwned::String(text) => Value::Text(text),
    }
}
