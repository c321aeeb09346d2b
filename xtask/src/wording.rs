//! Finds phrases that make messages, comments and documentation hard to read.

/// Phrases to avoid, each with an alternative.
const PHRASES: [(&str, &str); 23] = [
    ("a glimpse", "a snapshot"),
    ("a sighting", "a discovery result"),
    ("anew", "again"),
    ("as a rule", "usually"),
    ("beside", "next to, also"),
    ("is let", "is allowed"),
    ("is none of", "is invalid"),
    ("is told", "is notified"),
    ("meanwhile", "in that time, concurrently"),
    ("of its own", "separate, dedicated"),
    ("of late", "recently"),
    ("so long", "this long, the duration"),
    ("so many", "the number of"),
    ("so much", "this much"),
    ("tells", "shows, reports, returns"),
    ("the power to", "permission to"),
    ("the way of", "how .. works"),
    ("there is none", "not found"),
    ("what came", "the reply"),
    ("what is waited for", "the pending call"),
    ("who asks", "the caller"),
    ("who looks", "the viewer"),
    ("whoever", "the caller, the client"),
];

/// Returns a message for each phrase in `text`, including phrases that span a line break.
pub(crate) fn violations(file: &str, text: &str) -> Vec<String> {
    if file == file!() {
        return vec![];
    }
    let text = text.to_lowercase();
    let words: Vec<(usize, &str)> = (1..)
        .zip(text.lines())
        .flat_map(|(number, line)| line.split(|c: char| !c.is_alphanumeric()).map(move |word| (number, word)))
        .filter(|(_, word)| !word.is_empty())
        .collect();
    let mut violations = Vec::new();
    for (phrase, alternative) in PHRASES {
        let parts: Vec<&str> = phrase.split(' ').collect();
        for window in words.windows(parts.len()) {
            if window[0].1 == parts[0] && window.iter().map(|(_, word)| word).eq(&parts) {
                violations.push(format!("{file}:{}: avoid \"{phrase}\"; try: {alternative}", window[0].0));
            }
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_phrase_across_comment_lines() {
        let found = violations("a.rs", "\n/// As a\n/// rule, tools are hidden.");
        assert_eq!(found, ["a.rs:2: avoid \"as a rule\"; try: usually"]);
    }

    #[test]
    fn matches_whole_words_only() {
        assert!(violations("a.md", "Besides, this letter is also long.").is_empty());
    }
}
