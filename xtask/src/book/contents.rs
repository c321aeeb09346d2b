//! Turns the lists on the manual's first page into the book's table of contents.
//!
//! Each part gets a page with its list, so that the sidebar can fold it. The front page keeps only the first list.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{CONTENTS, INDEX, Pages};

/// Adds `SUMMARY.md` and the pages of the parts. Fails unless the first page lists every other page once.
pub(super) fn arrange(mut pages: Pages) -> Result<Pages, String> {
    let contents = pages.remove(Path::new(CONTENTS)).ok_or("the manual has no first page")?;
    let mut unlisted: BTreeSet<PathBuf> = pages.keys().cloned().collect();
    let mut parts = contents.split("\n## ");
    let mut front = parts.next().unwrap_or_default().to_owned();
    let mut summary = format!("# Summary\n\n- [The Beamline manual]({INDEX})\n");
    for (number, part) in parts.enumerate() {
        let title = part.lines().next().unwrap_or_default();
        if number == 0 {
            front += &format!("\n## {part}\n## The rest of the manual\n\n");
        } else {
            let file = file_name(title);
            front += &format!("- [{title}]({file})\n");
            summary += &format!("- [{title}]({file})\n");
            pages.insert(file.into(), format!("# {part}"));
        }
        for (title, rest) in part.lines().filter_map(|line| line.strip_prefix("- [")?.split_once("](")) {
            let path = rest.split(')').next().unwrap_or_default();
            if !unlisted.remove(Path::new(path)) {
                return Err(format!("{CONTENTS} lists {path}, which is no page or is listed already"));
            }
            summary += &format!("  - [{title}]({path})\n");
        }
    }
    if let Some(path) = unlisted.first() {
        return Err(format!("{} is in no list of the manual's {CONTENTS}", path.display()));
    }
    pages.insert(INDEX.into(), front);
    pages.insert("SUMMARY.md".into(), summary);
    Ok(pages)
}

fn file_name(title: &str) -> String {
    let words = title.split(|character: char| !character.is_alphanumeric()).filter(|word| !word.is_empty());
    format!("{}.md", Vec::from_iter(words).join("-").to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arranged(contents: &str) -> Result<Pages, String> {
        let pages = [(CONTENTS, contents), ("a.md", ""), ("b.md", "")];
        arrange(Pages::from(pages.map(|(path, text)| (path.into(), text.to_owned()))))
    }

    #[test]
    fn later_parts_get_their_own_pages() {
        let pages = arranged("# Top\n## Start\n- [A](a.md): see [B](b.md)\n## Part: two\n- [B](b.md): more\n").unwrap();
        let page = |path: &str| pages[Path::new(path)].as_str();
        assert!(page("SUMMARY.md").ends_with("(index.md)\n  - [A](a.md)\n- [Part: two](part-two.md)\n  - [B](b.md)\n"));
        assert_eq!(page("part-two.md"), "# Part: two\n- [B](b.md): more\n");
        assert!(page(INDEX).starts_with("# Top\n## Start\n- [A](a.md): see [B](b.md)\n"));
        assert!(page(INDEX).ends_with("\n\n- [Part: two](part-two.md)\n"));
    }

    #[test]
    fn contents_must_list_each_page_once() {
        assert!(arranged("\n## Part\n- [B](b.md)\n").unwrap_err().contains("a.md is in no list"));
        assert!(arranged("\n## Part\n- [A](a.md)\n- [A](a.md)\n").unwrap_err().contains("listed already"));
    }
}
