//! The site's credentials: a view-only token, a full-access token or password, and single-use tokens.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::secret::{Password, SECRET_MAX, Sum, Token};
use crate::site::Power;

const SINGLE_USE_LIFETIME: Duration = Duration::from_secs(60);

/// The digests of all accepted secrets.
pub(crate) struct Keys {
    view: Sum,
    main: MainSecret,
    most: Power,
    single_use: Mutex<Vec<(Sum, Instant)>>,
}

/// The full-access secret. Setting a password disables the token.
enum MainSecret {
    Token(Sum),
    Password(Sum),
}

impl Keys {
    pub(crate) fn new(view: &Token, main: &Token, password: Option<&Password>, most: Power) -> Self {
        let main = match password {
            Some(password) => MainSecret::Password(password.sum()),
            None => MainSecret::Token(Sum::of(main.reveal())),
        };
        Self { view: Sum::of(view.reveal()), main, most, single_use: Mutex::default() }
    }

    /// Adds a token that works once, within a minute. It is meant for command lines, which other local users can see.
    pub(crate) fn opens_once(&self, token: &Token) {
        let mut single_use = self.single_use.lock().unwrap_or_else(PoisonError::into_inner);
        single_use.push((Sum::of(token.reveal()), Instant::now() + SINGLE_USE_LIFETIME));
    }

    /// Returns the permissions that `secret` grants as a token.
    pub(crate) fn token(&self, secret: &str) -> Option<Power> {
        let sum = sum(secret)?;
        let is_main = matches!(self.main, MainSecret::Token(token) if token.is(sum));
        if is_main | self.redeem(sum) {
            return Some(self.most);
        }
        self.view.is(sum).then_some(Power::VIEW)
    }

    /// Returns the permissions that `secret` grants as the password.
    pub(crate) fn password(&self, secret: &str) -> Option<Power> {
        let sum = sum(secret)?;
        matches!(self.main, MainSecret::Password(password) if password.is(sum)).then_some(self.most)
    }

    pub(crate) fn has_password(&self) -> bool {
        matches!(self.main, MainSecret::Password(_))
    }

    fn redeem(&self, sum: Sum) -> bool {
        let mut single_use = self.single_use.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let before = single_use.len();
        let mut found = false;
        single_use.retain(|(token, expires_at)| {
            let is_match = token.is(sum);
            found |= is_match && *expires_at > now;
            !is_match && *expires_at > now
        });
        found && single_use.len() < before
    }
}

fn sum(secret: &str) -> Option<Sum> {
    (secret.len() <= SECRET_MAX).then(|| Sum::of(secret))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_token_grants_its_permissions() {
        let (view, main) = (Token::random(), Token::random());
        let keys = Keys::new(&view, &main, None, Power::EVAL);
        assert_eq!(keys.token(view.reveal()), Some(Power::VIEW));
        assert_eq!(keys.token(main.reveal()), Some(Power::EVAL));
        assert_eq!((keys.token(""), keys.password("")), (None, None));
    }

    #[test]
    fn password_replaces_main_token() {
        let (view, main) = (Token::random(), Token::random());
        let password = Password::new("correct horse").unwrap();
        for most in [Power::VIEW, Power::EVAL] {
            let keys = Keys::new(&view, &main, Some(&password), most);
            assert_eq!(keys.password("correct horse"), Some(most));
            assert_eq!(keys.token(view.reveal()), Some(Power::VIEW));
            assert_eq!((keys.token(main.reveal()), keys.password(main.reveal())), (None, None));
            assert_eq!(keys.token("correct horse"), None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn single_use_token_works_once_and_expires() {
        let keys = Keys::new(&Token::random(), &Token::random(), None, Power::ACT);
        let (token, late) = (Token::random(), Token::random());
        keys.opens_once(&token);
        keys.opens_once(&late);
        assert_eq!(keys.token(token.reveal()), Some(Power::ACT));
        assert_eq!(keys.token(token.reveal()), None);
        tokio::time::advance(SINGLE_USE_LIFETIME).await;
        assert_eq!(keys.token(late.reveal()), None);
    }
}
