//! Line-buffered input, like kernel's `group`. The unused rest of a line is kept for the next request, and longer
//! requests read further lines.

use std::sync::Arc;

use beamline_node::Node;
use beamline_node::internal::io_protocol::{IoFunction, ReadAmount, error_reply};
use beamline_term::{Encoding, Pid, Term, atom};
use beamline_util::lock;

use super::{Device, SharedOptions, call_client};

pub(super) struct Reader {
    node: Node,
    device: Arc<dyn Device>,
    /// Input that no request has consumed yet.
    unread: String,
    options: SharedOptions,
}

impl Reader {
    pub(super) fn new(node: &Node, device: Arc<dyn Device>, options: SharedOptions) -> Reader {
        Reader { node: node.clone(), device, unread: String::new(), options }
    }

    /// Serves a read request. Dropping the future cancels it.
    pub(super) async fn read(&mut self, from: &Pid, amount: &ReadAmount, prompt: &Term, encoding: Encoding) -> Term {
        let prompt = self.prompt_text(from, prompt).await.unwrap_or_default();
        let read = match amount {
            ReadAmount::Line => self.line(&prompt).await,
            ReadAmount::Characters(count) => self.characters(&prompt, *count).await,
            ReadAmount::Until(parser) => {
                return self.until(from, parser, &prompt, encoding).await.unwrap_or(error_reply("get_until"));
            }
        };
        read.map_or(Term::atom("eof"), |read| self.encode(&read, encoding))
    }

    /// A prompt can be any term, such as `{format, Format, Arguments}`.
    async fn prompt_text(&self, from: &Pid, prompt: &Term) -> Option<String> {
        if let Term::Atom(name) = prompt {
            return Some(name.as_str().to_owned());
        }
        if let Some(text) = prompt.chardata(Encoding::Unicode) {
            return Some(text);
        }
        let arguments = vec![prompt.clone(), Term::atom("unicode")];
        call_client(&self.node, from, (atom("io_lib"), atom("format_prompt")), arguments)
            .await?
            .chardata(Encoding::Unicode)
    }

    /// Passes lines to `parser` until it has a result. Returns `None` if it fails.
    async fn until(&mut self, from: &Pid, parser: &IoFunction, prompt: &str, encoding: Encoding) -> Option<Term> {
        let mut continuation = Term::nil();
        loop {
            let line = self.line(prompt).await;
            let is_end = line.is_none();
            let mut arguments = vec![continuation, line.map_or(Term::atom("eof"), |line| Term::charlist(&line))];
            arguments.extend_from_slice(&parser.arguments);
            let name = (parser.module.clone(), parser.function.clone());
            match call_client(&self.node, from, name, arguments).await?.as_tuple()? {
                [done, result, rest] if done.is_atom("done") => {
                    // The rest can also be the atom `eof`.
                    self.unread.insert_str(0, &rest.chardata(Encoding::Unicode).unwrap_or_default());
                    let text = result.as_list().and_then(|list| list.to_text());
                    return Some(text.map_or_else(|| result.clone(), |text| self.encode(&text, encoding)));
                }
                [more, next] if more.is_atom("more") && !is_end => continuation = next.clone(),
                _ => return None,
            }
        }
    }

    fn encode(&self, text: &str, encoding: Encoding) -> Term {
        let is_latin1 = encoding == Encoding::Latin1;
        let is_binary = lock(&self.options).is_binary;
        let bytes: Option<Vec<u8>> = text.chars().map(|next| u8::try_from(u32::from(next)).ok()).collect();
        match (is_binary, bytes) {
            (_, None) if is_latin1 => {
                let reason = (atom("no_translation"), atom("unicode"), atom("latin1"));
                (atom("error"), Term::from(reason)).into()
            }
            (true, Some(bytes)) if is_latin1 => Term::binary(bytes),
            (true, _) => text.into(),
            (false, _) => Term::charlist(text),
        }
    }

    async fn line(&mut self, prompt: &str) -> Option<String> {
        loop {
            if let Some(end) = self.unread.find('\n') {
                return Some(self.unread.drain(..=end).collect());
            }
            if !self.fill_buffer(prompt).await {
                return Some(std::mem::take(&mut self.unread)).filter(|rest| !rest.is_empty());
            }
        }
    }

    async fn characters(&mut self, prompt: &str, count: usize) -> Option<String> {
        let mut taken = String::new();
        let mut remaining = count;
        loop {
            let end = self.unread.char_indices().nth(remaining).map_or(self.unread.len(), |(end, _)| end);
            let part: String = self.unread.drain(..end).collect();
            remaining -= part.chars().count();
            taken.push_str(&part);
            if remaining == 0 || !self.fill_buffer(prompt).await {
                return Some(taken).filter(|taken| !taken.is_empty() || count == 0);
            }
        }
    }

    /// Reads one more line into the buffer. Returns `false` at the end of input.
    async fn fill_buffer(&mut self, prompt: &str) -> bool {
        let line = Arc::clone(&self.device).read_line(prompt.to_owned()).await;
        self.unread.push_str(line.as_deref().unwrap_or_default());
        line.is_some()
    }
}
