//! The parts of the book whose source is elsewhere: the README's program, the Cargo features, and the error codes.
//!
//! They are read as text, so that the book needs no build of the library.

use std::fs;
use std::path::Path;

use crate::run::files;

/// The line of a page that stands for the README's program. The README has the same line before and after that part.
const PROGRAM: &str = "<!-- the first program -->\n";

/// The line of a page that stands for the table of features. The book leaves out the line after it, which is for the file view.
const FEATURES: &str = "<!-- the features -->\n";

const CODES_PAGE: &str = "reference/error-codes.md";

/// Returns a page with its generated parts. Fails if a source no longer has the expected form.
pub(super) fn insert(root: &Path, page: &Path, text: &str) -> Result<String, String> {
    if page == Path::new(CODES_PAGE) {
        let mut catalogue = String::new();
        for file in files(&root.join("tools/doctor/src/code")) {
            catalogue += &read(&file)?;
        }
        return with_remedies(text, &catalogue);
    }
    if let Some((before, after)) = text.split_once(PROGRAM) {
        let readme = read(&root.join("README.md"))?;
        let program = readme.split(PROGRAM).nth(1).ok_or("the README does not mark its program")?;
        return Ok(format!("{before}{program}{after}"));
    }
    if let Some((before, rest)) = text.split_once(FEATURES) {
        let table = feature_table(&read(&root.join("crates/beamline/src/lib.rs"))?)?;
        let after = rest.split_once('\n').unwrap_or_default().1;
        return Ok(format!("{before}{table}{after}"));
    }
    Ok(text.to_owned())
}

fn read(file: &Path) -> Result<String, String> {
    fs::read_to_string(file).map_err(|error| format!("cannot read {}: {error}", file.display()))
}

/// Returns the table under the heading "Features" of a crate's documentation, without the links to its items.
fn feature_table(source: &str) -> Result<String, String> {
    let section = source.lines().skip_while(|line| *line != "//! # Features");
    let rows = section.skip_while(|line| !line.starts_with("//! |")).map_while(|line| line.strip_prefix("//! |"));
    let mut table = String::new();
    for row in rows {
        let mut parts = row.split("](");
        table += "|";
        table += parts.next().unwrap_or_default();
        for part in parts {
            table.remove(table.rfind('[').ok_or("a link has no start")?);
            table += part.split_once(')').ok_or("a link has no end")?.1;
        }
        table += "\n";
    }
    if table.is_empty() { Err("the library's documentation has no table of features".into()) } else { Ok(table) }
}

/// Replaces each line such as `- **BL501** (error): title` with a section that has the code's meaning and remedy.
fn with_remedies(page: &str, catalogue: &str) -> Result<String, String> {
    let mut result = String::new();
    for line in page.lines() {
        let Some((id, rest)) = line.strip_prefix("- **").and_then(|rest| rest.split_once("** (")) else {
            result += &format!("{line}\n");
            continue;
        };
        let (severity, title) = rest.split_once("): ").unwrap_or_default();
        // An entry has four strings: the id, the title, the meaning and the remedy.
        let entry = catalogue.split_once(&format!("\"{id}\",")).unwrap_or_default().1;
        let (meaning, remedy) = match (0..3).scan(entry, |rest, _| next_string(rest)).collect::<Vec<_>>().as_slice() {
            [found, meaning, remedy] if found == title => (escape(meaning), escape(remedy)),
            _ => return Err(format!("the doctor has no code {id} with the title \"{title}\"")),
        };
        result += &format!("### {id}\n\n**{severity}: {title}**\n\n{meaning}\n\n**What to do:** {remedy}\n\n");
    }
    Ok(result)
}

/// Returns the next string literal of Rust source, and moves past it.
fn next_string(source: &mut &str) -> Option<String> {
    let mut characters = source.split_once('"')?.1.chars();
    let mut text = String::new();
    loop {
        match characters.next()? {
            '"' => break,
            '\\' => match characters.next()? {
                '\n' => characters = characters.as_str().trim_start().chars(),
                'n' => text.push('\n'),
                other => text.push(other),
            },
            other => text.push(other),
        }
    }
    *source = characters.as_str();
    Some(text)
}

/// Keeps Markdown from reading the terminal's text as a tag or as emphasis. Code in backticks stays as it is.
fn escape(text: &str) -> String {
    let mut parts = Vec::from_iter(text.split('`').map(str::to_owned));
    for prose in parts.iter_mut().step_by(2) {
        *prose = prose.replace('<', "\\<").replace('*', "\\*");
    }
    parts.join("`")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::root;

    fn generated(page: &str) -> String {
        insert(&root(), Path::new(page), &read(&root().join("docs").join(page)).unwrap()).unwrap()
    }

    #[test]
    fn front_page_has_the_program_of_the_readme() {
        let program = read(&root().join("examples/readme/prices.rs")).unwrap();
        assert!(generated("README.md").contains(&program[program.find("use beamline").unwrap()..]));
    }

    #[test]
    fn table_of_features_is_complete() {
        let page = generated("reference/configuration.md");
        let names = Vec::from_iter(page.lines().filter_map(|line| line.strip_prefix("| ")?.split(" | ").next()));
        for feature in crate::packages::features() {
            assert!(names.iter().any(|cell| cell.contains(&format!("`{feature}`"))), "{feature}");
        }
        assert!(page.contains("| `tls` | encrypted connections |"));
    }

    #[test]
    fn codes_get_their_meaning_and_remedy() {
        let catalogue = "error(\"BL1\", Dns, \"one\", \"A \\\"b\\\" \\\n    <c>.\", \"Run `a <b>`.\"),";
        let page = with_remedies("# Codes\n- **BL1** (error): one\n", catalogue).unwrap();
        assert_eq!(page, "# Codes\n### BL1\n\n**error: one**\n\nA \"b\" \\<c>.\n\n**What to do:** Run `a <b>`.\n\n");
        assert!(with_remedies("- **BL1** (error): another\n", catalogue).is_err());
        assert!(with_remedies("- **BL2** (error): one\n", catalogue).is_err());
        assert!(generated(CODES_PAGE).matches("**What to do:**").count() > 50);
    }
}
