//! Adapts the manual's links to the book, and checks those of the built pages.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use super::{CONTENTS, INDEX, Pages};

/// Adapts a page's links. The book has only the manual, so a link to any other file becomes that file's path.
pub(super) fn for_book(page: &Path, text: &str) -> String {
    let mut text = text.to_owned();
    let targets: BTreeSet<String> = crate::links::links(&text).map(str::to_owned).collect();
    for target in targets.iter().filter(|target| !target.contains(':') && !target.starts_with('#')) {
        let file = resolve(&Path::new("docs").join(page), target.split('#').next().unwrap_or_default());
        if file == Path::new("docs").join(CONTENTS) {
            for start in ["](", "]: "] {
                text =
                    text.replace(&format!("{start}{target}"), &format!("{start}{}", target.replace(CONTENTS, INDEX)));
            }
        } else if !file.starts_with("docs") {
            text = without_link(&text, target, &file.display().to_string());
        }
    }
    text
}

/// Replaces each inline or reference link to `target` with its text and the path of `file`.
fn without_link(text: &str, target: &str, file: &str) -> String {
    let mut endings = vec![format!("]({target})")];
    let mut result = String::new();
    for line in text.lines() {
        match line.strip_prefix('[').and_then(|rest| rest.split_once("]: ")) {
            Some((label, defined)) if defined == target => endings.push(format!("][{label}]")),
            _ => result += &format!("{line}\n"),
        }
    }
    for ending in endings {
        while let Some(end) = result.find(&ending) {
            let Some(start) = result[..end].rfind('[') else { break };
            let words = &result[start + 1..end];
            let plain = if words.contains(file) { words.to_owned() } else { format!("{words} (`{file}`)") };
            result.replace_range(start..end + ending.len(), &plain);
        }
    }
    result
}

/// Returns the file that a relative link on `page` leads to.
pub(super) fn resolve(page: &Path, link: &str) -> PathBuf {
    let mut file = page.parent().unwrap_or(page).to_owned();
    for component in Path::new(link).components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir if file.file_name().is_some() => drop(file.pop()),
            other => file.push(other),
        }
    }
    file
}

/// Reports each link and image in the built pages whose file or anchor is missing.
pub(super) fn broken(book: &Path, pages: &Pages) -> Vec<String> {
    let mut broken = Vec::new();
    if !pages.contains_key(Path::new("index.html")) {
        broken.push("the book has no first page".to_owned());
    }
    for (path, html) in pages {
        for attribute in [" href=\"", " src=\""] {
            for rest in html.split(attribute).skip(1) {
                let link = rest.split('"').next().unwrap_or_default();
                if link.contains(':') || link.starts_with('/') {
                    continue;
                }
                let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
                let file = file.split('?').next().unwrap_or_default();
                let file = if file.is_empty() { path.clone() } else { resolve(path, file) };
                let exists = match pages.get(&file) {
                    Some(target) => anchor.is_empty() || target.contains(&format!(" id=\"{anchor}\"")),
                    None => !file.starts_with("..") && book.join(&file).is_file(),
                };
                if !exists {
                    broken.push(format!("{}: broken link to {link}", path.display()));
                }
            }
        }
    }
    broken
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_that_leave_the_manual_become_paths() {
        let page = "[a](../../x/y.rs) [`x/z`](../../x/z) [b][c] [d](../README.md#e) [f](g.md)\n[c]: ../../h.md#i\n";
        let adapted = for_book(Path::new("guide/page.md"), page);
        assert_eq!(adapted, "a (`x/y.rs`) `x/z` b (`h.md`) [d](../index.md#e) [f](g.md)\n");
    }

    #[test]
    fn reports_missing_files_and_anchors() {
        let links = r##"<a href="../index.html?search=a#top"><a href="#top"><a href="b.html"><img src="c.png"><a href="https://a">"##;
        let pages = [("index.html", r#"<h1 id="top">"#), ("guide/a.html", links)];
        let pages = Pages::from(pages.map(|(path, text)| (path.into(), text.to_owned())));
        let book = tempfile::tempdir().unwrap();
        let broken = broken(book.path(), &pages);
        assert_eq!(broken, ["#top", "b.html", "c.png"].map(|link| format!("guide/a.html: broken link to {link}")));
    }
}
