//! Parses the Erlang terms of an option file, with line numbers. It never evaluates anything.

/// The maximum nesting of lists and tuples.
const MAX_DEPTH: usize = 16;

/// A problem at a line of the option file.
#[derive(Debug)]
pub(super) struct LineError {
    pub(super) line: usize,
    pub(super) reason: String,
}

pub(super) struct Expression {
    pub(super) line: usize,
    pub(super) value: Value,
}

pub(super) enum Value {
    /// An atom or a number.
    Word(String),
    /// A string or a binary.
    Text(String),
    List(Vec<Expression>),
    Tuple(Vec<Expression>),
    /// Any other expression, such as a call or a fun, without its whitespace and strings.
    Code(String),
}

impl Expression {
    pub(super) fn error(&self, reason: impl Into<String>) -> LineError {
        LineError { line: self.line, reason: reason.into() }
    }

    pub(super) fn word(&self) -> Option<&str> {
        if let Value::Word(word) = &self.value { Some(word) } else { None }
    }

    pub(super) fn list(&self) -> Option<&[Expression]> {
        if let Value::List(items) = &self.value { Some(items) } else { None }
    }

    /// Splits `{name, Value}`.
    pub(super) fn pair(&self) -> Option<(&str, &Expression)> {
        let Value::Tuple(items) = &self.value else { return None };
        let [name, value] = &items[..] else { return None };
        Some((name.word()?, value))
    }
}

/// Parses one expression with a final dot.
pub(super) fn parse(text: &str) -> Result<Expression, LineError> {
    let mut parser = Parser { rest: text, line: 1 };
    parser.skip_blanks();
    let line = parser.line;
    parser.expect("[")?;
    let value = Value::List(parser.items("]", 0)?);
    parser.expect(".")?;
    parser.skip_blanks();
    if parser.rest.is_empty() {
        Ok(Expression { line, value })
    } else {
        Err(parser.error("unexpected text after the final dot"))
    }
}

#[derive(Clone, Copy)]
struct Parser<'a> {
    rest: &'a str,
    line: usize,
}

impl Parser<'_> {
    fn error(&self, reason: impl Into<String>) -> LineError {
        LineError { line: self.line, reason: reason.into() }
    }

    fn next_if(&mut self, wanted: impl Fn(char) -> bool) -> Option<char> {
        let character = self.rest.chars().next().filter(|character| wanted(*character))?;
        self.rest = &self.rest[character.len_utf8()..];
        self.line += usize::from(character == '\n');
        Some(character)
    }

    fn skip_blanks(&mut self) {
        while let Some(blank) = self.next_if(|c| c.is_whitespace() || c == '%') {
            while blank == '%' && self.next_if(|c| c != '\n').is_some() {}
        }
    }

    fn eat(&mut self, token: &str) -> bool {
        self.skip_blanks();
        self.rest.strip_prefix(token).map(|rest| self.rest = rest).is_some()
    }

    fn expect(&mut self, token: &str) -> Result<(), LineError> {
        if self.eat(token) { Ok(()) } else { Err(self.error(format!("syntax error: expected `{token}`"))) }
    }

    fn items(&mut self, close: &str, depth: usize) -> Result<Vec<Expression>, LineError> {
        if depth > MAX_DEPTH {
            return Err(self.error("terms are nested too deeply"));
        }
        let mut items = Vec::new();
        while !self.eat(close) {
            if !items.is_empty() && !self.eat(",") {
                return Err(self.error(format!("syntax error: expected `,` or `{close}`")));
            }
            items.push(self.expression(depth)?);
        }
        Ok(items)
    }

    fn expression(&mut self, depth: usize) -> Result<Expression, LineError> {
        self.skip_blanks();
        let start = *self;
        let value = if self.eat("[") {
            Value::List(self.items("]", depth + 1)?)
        } else if self.eat("{") {
            Value::Tuple(self.items("}", depth + 1)?)
        } else if let Some(value) = self.scalar()? {
            value
        } else {
            *self = start;
            Value::Code(self.code()?)
        };
        Ok(Expression { line: start.line, value })
    }

    /// Parses an atom, number, string or binary. Returns `None` unless that is the whole expression.
    fn scalar(&mut self) -> Result<Option<Value>, LineError> {
        let is_binary = self.eat("<<");
        let value = if self.eat("\"") {
            let mut text = self.quoted('"')?;
            while self.eat("\"") {
                text += &self.quoted('"')?;
            }
            Value::Text(text)
        } else if self.eat("'") {
            Value::Word(self.quoted('\'')?)
        } else if self.rest.starts_with(char::is_alphanumeric) {
            Value::Word(std::iter::from_fn(|| self.next_if(|c| c.is_alphanumeric() || c == '_')).collect())
        } else {
            return Ok(None);
        };
        let is_closed = !is_binary || self.eat(">>") || self.eat("/utf8>>");
        self.skip_blanks();
        Ok((is_closed && self.rest.starts_with([',', ']', '}'])).then_some(value))
    }

    fn quoted(&mut self, quote: char) -> Result<String, LineError> {
        let (start, mut text) = (*self, String::new());
        loop {
            match self.next_if(|_| true).ok_or_else(|| start.error("a quotation mark is not closed"))? {
                '\\' => {
                    let escaped = self.next_if(|c| matches!(c, '\\' | '"' | '\''));
                    text.push(escaped.ok_or_else(|| self.error(r"unsupported escape; write \\ for a backslash"))?);
                }
                character if character == quote => return Ok(text),
                character => text.push(character),
            }
        }
    }

    /// Skips to the end of an expression that is not a literal, so that the error can name its option.
    fn code(&mut self) -> Result<String, LineError> {
        let (mut code, mut depth) = (String::new(), 0_usize);
        while let Some(character) = self.next_if(|c| depth > 0 || !matches!(c, ',' | ']' | '}' | ')')) {
            match character {
                '(' | '[' | '{' => depth += 1,
                ')' | ']' | '}' => depth -= 1,
                '"' | '\'' => drop(self.quoted(character)?),
                _ => {}
            }
            code.push(character);
            self.skip_blanks();
        }
        if code.is_empty() { Err(self.error("syntax error: expected a term")) } else { Ok(code) }
    }
}
