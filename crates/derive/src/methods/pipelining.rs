//! Finds the methods of a stored entity that can act on the outside, and so must wait for its earlier commits.
//!
//! It reads tokens instead of expressions, so that it also sees into the arguments of macros.

use std::collections::{BTreeMap, BTreeSet};

use proc_macro2::{Delimiter, TokenStream, TokenTree};
use quote::ToTokens;
use syn::{ImplItem, ItemImpl};

/// Functions and methods whose names start like this act without an `.await`.
const ACTING_CALLS: [&str; 2] = ["spawn", "local_broadcast"];

/// These macros await their arguments.
const AWAITING_MACROS: [&str; 4] = ["join", "try_join", "select", "select_biased"];

/// Returns the names of the functions that await anything but plain functions of this block, or that spawn.
pub(super) fn acting_functions(block: &ItemImpl) -> BTreeSet<String> {
    let mut functions = Vec::new();
    for item in &block.items {
        if let ImplItem::Fn(function) = item {
            functions.push((function.sig.ident.to_string(), function));
        }
    }
    let own = Own {
        type_name: block.self_ty.to_token_stream().to_string(),
        is_async: functions.iter().map(|(name, function)| (name.clone(), function.sig.asyncness.is_some())).collect(),
    };
    let mut acting = BTreeSet::new();
    // Each round finds the callers of those that the last one has found.
    loop {
        let known = acting.len();
        for (name, function) in &functions {
            if own.acts(function.block.to_token_stream(), &acting) {
                acting.insert(name.clone());
            }
        }
        if acting.len() == known {
            return acting;
        }
    }
}

/// The block's type and its functions.
struct Own {
    type_name: String,
    is_async: BTreeMap<String, bool>,
}

impl Own {
    fn acts(&self, code: TokenStream, acting: &BTreeSet<String>) -> bool {
        let mut words = Vec::new();
        for token in flatten(code) {
            match token {
                TokenTree::Group(group) if self.acts(group.stream(), acting) => return true,
                TokenTree::Group(group) if group.delimiter() == Delimiter::Parenthesis => words.push("()".to_owned()),
                TokenTree::Group(_) => words.push("{}".to_owned()),
                token => words.push(token.to_string()),
            }
        }
        let words = Vec::from_iter(words.iter().map(String::as_str));
        (1..=words.len()).any(|end| self.ends_in_action(&words[..end], acting))
    }

    fn ends_in_action(&self, words: &[&str], acting: &BTreeSet<String>) -> bool {
        match words {
            // A function that is not `async` can return any future.
            [callee @ .., "()", ".", "await"] => self.function(callee).is_none_or(|name| !self.is_async[name]),
            [.., ".", "await"] => true,
            [.., name, "!", "()" | "{}"] => AWAITING_MACROS.contains(name),
            [callee @ .., "()"] | [callee @ .., ":", ":", "<"] => match self.function(callee) {
                Some(name) => acting.contains(name),
                None => callee.last().is_some_and(|name| is_acting_call(name)),
            },
            // This also covers a function that is passed on. After a dot, the name could be a field's.
            [.., ":", _] => self.function(words).is_some_and(|name| acting.contains(name)),
            _ => false,
        }
    }

    /// Returns the block's function, if the words end in `self.name` or `Self::name`.
    fn function<'a>(&self, words: &[&'a str]) -> Option<&'a str> {
        let name = match words {
            [.., "self", ".", name] => name,
            [.., owner, ":", ":", name] if *owner == "Self" || *owner == self.type_name => name,
            _ => return None,
        };
        self.is_async.contains_key(*name).then_some(*name)
    }
}

fn is_acting_call(name: &str) -> bool {
    let mut endings = ACTING_CALLS.iter().filter_map(|start| name.strip_prefix(start));
    endings.any(|ending| ending.is_empty() || ending.starts_with('_'))
}

/// Removes the invisible groups in which `macro_rules` passes on a fragment.
fn flatten(code: TokenStream) -> Vec<TokenTree> {
    let mut tokens = Vec::new();
    for token in code {
        match token {
            TokenTree::Group(group) if group.delimiter() == Delimiter::None => tokens.extend(flatten(group.stream())),
            token => tokens.push(token),
        }
    }
    tokens
}

#[cfg(test)]
mod tests {
    use syn::parse_quote;

    use super::*;

    #[test]
    fn only_plain_helpers_can_be_awaited_without_acting() {
        let block = parse_quote! {
            impl Till {
                async fn acts_through_a_later_helper(&self) { self.acts_directly().await }
                async fn acts_directly(&self) { mailer.send().await }
                async fn acts_on_a_variable(&self) { let sending = self.plain(); sending.await }
                async fn acts_on_a_field(&self) { self.mailer.plain().await }
                async fn acts_in_another_block(&self) { self.elsewhere().await }
                async fn acts_through_a_future(&self) { self.plain_future().await }
                async fn acts_in_a_macro(&self) { assert!(send().await) }
                async fn acts_by_joining(&self) { tokio::join!(one(), two()); }
                async fn acts_through_a_spawner(&self) { self.acts_by_spawning() }
                async fn acts_through_a_path(&self) { ids.map(Self::acts_by_spawning); }
                fn acts_by_spawning(&self) { task::spawn_blocking(work); }
                fn plain_future(&self) -> BoxFuture<()> { Box::pin(send()) }
                async fn plain(&self) { log("send().await"); self.acts_directly += spawned(); }
                async fn plain_caller(&self) { self.plain().await; Self::plain(self).await; Till::plain_caller(self).await }
            }
        };
        let acting = acting_functions(&block);
        for item in &block.items {
            let ImplItem::Fn(function) = item else { continue };
            let name = function.sig.ident.to_string();
            assert_eq!(acting.contains(&name), name.starts_with("acts"), "{name}");
        }
    }
}
