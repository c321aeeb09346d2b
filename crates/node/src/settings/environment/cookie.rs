//! Finds the cookie. The sources are, in order: `--cookie`, `-setcookie` in `--erl`, `--cookie-file`, `BEAMLINE_COOKIE`, `RELEASE_COOKIE` or
//! `-setcookie` in `ERL_FLAGS` and related variables, `RELX_COOKIE`, `~/.erlang.cookie`, and Erlang's file under `XDG_CONFIG_HOME`.
//!
//! Like in Erlang, `RELEASE_COOKIE` and `-setcookie` are all ignored if they set the cookie more than once.
//!
//! Cookie files follow the rules of Erlang's `auth` module. The cookie itself is never printed.

use std::path::{Path, PathBuf};

use beamline_proto::Cookie;
use beamline_util::limited_read;
use beamline_util::limited_read::MAX_SETTINGS_MIB;
use tracing::warn;

use super::command_line::{self, CommandLine};
use super::precedence::IgnoredSetting;

/// The error returned when no usable cookie is found.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CookieError {
    /// No source has a cookie. Holds the path of the default cookie file.
    #[error("no cookie found; set BEAMLINE_COOKIE, or create {}", .0.display())]
    Nowhere(PathBuf),
    /// The cookie file cannot be read.
    #[error("cannot read cookie file {}: {error}", .path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The OS error.
        error: std::io::Error,
    },
    /// Other users have access to the cookie file.
    #[error("cookie file {} can be read by others (mode {mode:03o}); run: chmod 400 {}", .path.display(), .path.display())]
    Open {
        /// The file.
        path: PathBuf,
        /// The file's permissions.
        mode: u32,
    },
    /// The cookie file contains invalid characters.
    #[error(
        "cookie file {} contains invalid characters; use one line of printable ASCII, without a byte order mark",
        .0.display()
    )]
    Characters(PathBuf),
    /// The cookie file is empty.
    #[error("cookie file {} is empty", .0.display())]
    Empty(PathBuf),
}

/// Returns `given` if it is set, otherwise the cookie in `file`, otherwise one from the default sources. `variable`
/// looks up an environment variable.
pub fn find(
    given: Option<&str>,
    file: Option<&Path>,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Cookie, CookieError> {
    CookieSources::new(given.map(Cookie::from), None, file, variable).read()
}

/// Returns every cookie that [`find`] considers, in order of precedence, each with a description of its source. For
/// tools that show the configuration.
pub fn find_all(
    given: Option<&str>,
    file: Option<&Path>,
    variable: impl Fn(&str) -> Option<String>,
) -> Vec<(String, Result<Cookie, CookieError>)> {
    let cookies = CookieSources::new(given.map(Cookie::from), None, file, variable);
    cookies.warn_if_repeated();
    cookies.sources.iter().map(|source| (source.describe(), source.read())).collect()
}

/// The sources that have a cookie, in order of precedence.
#[doc(hidden)]
pub struct CookieSources {
    sources: Vec<Source>,
    /// The first variable or file with a `-setcookie` that is ignored because it is repeated.
    repeated: Option<String>,
    /// `RELX_COOKIE`, if a `-setcookie` replaces it.
    unused_default: Option<Cookie>,
    home_file: PathBuf,
}

enum Source {
    Flag(Cookie),
    ErlFlag(Cookie),
    NamedFile(PathBuf),
    Variable(String, Cookie),
    DefaultFile(PathBuf),
}

impl CookieSources {
    /// Invalid flags are ignored here, and reported when the program reads the [`Environment`](super::Environment).
    pub(super) fn new(
        flag: Option<Cookie>,
        erl_flag: Option<Cookie>,
        file: Option<&Path>,
        variable: impl Fn(&str) -> Option<String>,
    ) -> CookieSources {
        let set = |name: &str| variable(name).filter(|value| !value.is_empty());
        let CommandLine { flags, unused_cookie, .. } = command_line::read(&variable).unwrap_or_default();
        let (used, repeated) = command_line::select(flags);
        let on_command_line = used.into_iter().find(|flag| flag.name == "-setcookie" && flag.values.len() == 1);
        let given = [
            flag.map(Source::Flag),
            erl_flag.map(Source::ErlFlag),
            file.map(|file| Source::NamedFile(file.to_owned())),
            set("BEAMLINE_COOKIE").map(|cookie| Source::Variable("BEAMLINE_COOKIE".to_owned(), cookie.into())),
            on_command_line.map(|flag| Source::Variable(flag.source, flag.values.concat().into())),
        ];
        let paths = default_paths(set);
        let files = paths.iter().filter(|path| path.exists()).cloned().map(Source::DefaultFile);
        CookieSources {
            sources: given.into_iter().flatten().chain(files).collect(),
            repeated: repeated.into_iter().find(|flag| flag.name == "-setcookie").map(|flag| flag.source),
            unused_default: unused_cookie.map(Cookie::from),
            home_file: paths[0].clone(),
        }
    }

    /// Returns the cookie of the first source.
    pub fn read(&self) -> Result<Cookie, CookieError> {
        if !self.is_given() {
            self.warn_if_repeated();
        }
        self.sources.first().ok_or_else(|| CookieError::Nowhere(self.home_file.clone()))?.read()
    }

    /// Names the flag, variable or file that supplies the cookie.
    pub fn source(&self) -> Option<String> {
        self.sources.first().map(Source::describe)
    }

    /// Returns whether a flag or a variable supplies the cookie, so that no default file is read.
    pub fn is_given(&self) -> bool {
        !matches!(self.sources.first(), None | Some(Source::DefaultFile(_)))
    }

    /// Returns the sources whose cookie differs from the one that is used.
    pub(super) fn losers(&self) -> Vec<IgnoredSetting> {
        let mut given = self.sources.iter().filter_map(Source::peek);
        let Some((winner, used)) = given.next() else { return Vec::new() };
        let others = given.chain(self.unused_default.clone().map(|cookie| ("RELX_COOKIE", cookie)));
        let losers = others.filter(|(_, cookie)| *cookie != used);
        losers.map(|(source, _)| IgnoredSetting::secret(&format!("the cookie in {source}"), winner)).collect()
    }

    fn warn_if_repeated(&self) {
        if let Some(source) = &self.repeated {
            warn!("ignoring the cookie in {source} because the cookie is set more than once (erl does the same)");
        }
    }
}

impl Source {
    fn read(&self) -> Result<Cookie, CookieError> {
        match self {
            Source::Flag(cookie) | Source::ErlFlag(cookie) | Source::Variable(_, cookie) => Ok(cookie.clone()),
            Source::NamedFile(path) => read_named(path),
            Source::DefaultFile(path) => read_default(path),
        }
    }

    /// Returns the flag or variable and its cookie, without a second warning about a file's permissions.
    fn peek(&self) -> Option<(&str, Cookie)> {
        match self {
            Source::Flag(cookie) => Some(("--cookie", cookie.clone())),
            Source::ErlFlag(cookie) => Some(("--erl", cookie.clone())),
            Source::NamedFile(path) if path.is_file() => Some(("--cookie-file", read(path).ok()?)),
            Source::Variable(name, cookie) => Some((name.as_str(), cookie.clone())),
            // A pipe cannot be read twice. Most developers have a default file that no node of theirs should use.
            Source::NamedFile(_) | Source::DefaultFile(_) => None,
        }
    }

    fn describe(&self) -> String {
        match self {
            Source::Flag(_) => "--cookie".to_owned(),
            Source::ErlFlag(_) => "-setcookie in --erl".to_owned(),
            Source::Variable(name, _) => format!("the variable {name}"),
            Source::NamedFile(path) | Source::DefaultFile(path) => path.display().to_string(),
        }
    }
}

/// Returns the paths of Erlang's cookie files.
fn default_paths(set: impl Fn(&str) -> Option<String>) -> [PathBuf; 2] {
    let home = PathBuf::from(set("HOME").unwrap_or_else(|| "/".to_owned()));
    let config = set("XDG_CONFIG_HOME").map_or_else(|| home.join(".config"), PathBuf::from);
    [home.join(".erlang.cookie"), config.join("erlang/.erlang.cookie")]
}

/// The permission bits that Erlang forbids on its default cookie files.
const GROUP_AND_OTHERS: u32 = 0o077;

/// The permission bits that cause a warning on a file that the user names. Group access is normal, because Kubernetes
/// Secret files belong to root and a non-root program reads them through its group.
const OTHERS: u32 = 0o007;

fn read_default(path: &Path) -> Result<Cookie, CookieError> {
    if !path.is_dir() {
        check_mode(path, GROUP_AND_OTHERS)?;
    }
    read(path)
}

/// Reads a file that the user names. Open permissions are no error, because a release's `releases/COOKIE` has mode 644.
fn read_named(path: &Path) -> Result<Cookie, CookieError> {
    let cookie = read(path)?;
    if let Err(error) = check_named_file(path) {
        warn!("{error}");
    }
    Ok(cookie)
}

/// Fails if all users have access to a cookie file that the user names.
pub(crate) fn check_named_file(path: &Path) -> Result<(), CookieError> {
    check_mode(path, OTHERS)
}

fn read(path: &Path) -> Result<Cookie, CookieError> {
    let unreadable = |error| CookieError::Unreadable { path: path.to_owned(), error };
    if path.is_dir() {
        let advice = "it is a directory; name the file that holds the cookie";
        return Err(unreadable(std::io::Error::new(std::io::ErrorKind::IsADirectory, advice)));
    }
    let bytes = limited_read::file(path, MAX_SETTINGS_MIB).map_err(unreadable)?;
    // Erlang uses the printable prefix, and only allows spaces and line breaks after it.
    let length = bytes.iter().take_while(|byte| (b' '..=b'~').contains(*byte)).count();
    let (cookie, rest) = bytes.split_at(length);
    if rest.iter().any(|byte| !matches!(byte, b'\n' | b'\r' | b' ')) {
        return Err(CookieError::Characters(path.to_owned()));
    }
    match std::str::from_utf8(cookie) {
        Ok("") | Err(_) => Err(CookieError::Empty(path.to_owned())),
        Ok(text) => Ok(Cookie::from(text)),
    }
}

#[cfg(unix)]
fn check_mode(path: &Path, forbidden: u32) -> Result<(), CookieError> {
    use std::os::unix::fs::PermissionsExt;
    let unreadable = |error| CookieError::Unreadable { path: path.to_owned(), error };
    let mode = std::fs::metadata(path).map_err(unreadable)?.permissions().mode() & 0o777;
    if mode & forbidden == 0 { Ok(()) } else { Err(CookieError::Open { path: path.to_owned(), mode }) }
}

#[cfg(not(unix))]
fn check_mode(_path: &Path, _others: u32) -> Result<(), CookieError> {
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn file(folder: &Path, text: &str, mode: u32) -> PathBuf {
        let path = folder.join(".erlang.cookie");
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
        path
    }

    #[test]
    fn parses_file_like_erlang() {
        let folder = tempfile::tempdir().unwrap();
        for (text, length) in [("SECRET", 6), ("SECRET\n", 6), ("SECRET\r\n", 6), (" SECRET \n\n", 8)] {
            let path = file(folder.path(), text, 0o400);
            assert_eq!(read_default(&path).unwrap().len(), length, "{text:?}");
            std::fs::remove_file(path).unwrap();
        }
        let path = file(folder.path(), "two\nlines", 0o600);
        assert_matches!(read_default(&path), Err(CookieError::Characters(_)));
        let path = file(folder.path(), "\n", 0o600);
        assert_matches!(read_default(&path), Err(CookieError::Empty(_)));
    }

    #[test]
    fn open_permissions_are_an_error_by_default_and_a_warning_for_a_named_file() {
        let folder = tempfile::tempdir().unwrap();
        for (mode, warns) in [(0o644, true), (0o440, false)] {
            let path = file(folder.path(), "SECRET", mode);
            let error = read_default(&path).unwrap_err().to_string();
            assert!(error.contains("chmod 400") && !error.contains("SECRET"), "{error}");

            let log = tempfile::NamedTempFile::new().unwrap();
            let subscriber = tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).finish();
            let _subscriber = test_support::subscribe(subscriber);
            let cookie = find(None, Some(&path), |_| None);
            assert_eq!(cookie.unwrap(), "SECRET".into());
            let log = std::fs::read_to_string(&log).unwrap();
            assert_eq!(log.contains("chmod 400"), warns, "{log}");
            assert!(!log.contains("SECRET"));
        }
    }

    #[test]
    fn searches_sources_in_order() {
        let folder = tempfile::tempdir().unwrap();
        let home = folder.path().to_str().unwrap().to_owned();
        let variables = |name: &str| match name {
            "HOME" => Some(home.clone()),
            _ => None,
        };
        assert_matches!(find(None, None, variables), Err(CookieError::Nowhere(_)));
        let xdg = folder.path().join(".config/erlang");
        std::fs::create_dir_all(&xdg).unwrap();
        file(&xdg, "xdg", 0o400);
        assert_eq!(find(None, None, variables).unwrap().len(), 3);
        file(folder.path(), "home", 0o400);
        assert_eq!(find(None, None, variables).unwrap().len(), 4);
        let with = |name: &str| if name == "BEAMLINE_COOKIE" { Some("fives".to_owned()) } else { variables(name) };
        assert_eq!(find(None, None, with).unwrap().len(), 5);
        assert_eq!(find(Some("flagged"), None, with).unwrap().len(), 7);
        let all = find_all(Some("flagged"), None, with);
        let lengths: Vec<_> = all.iter().map(|(_, cookie)| cookie.as_ref().unwrap().len()).collect();
        assert_eq!((lengths, &*all[0].0, &*all[1].0), (vec![7, 5, 4, 3], "--cookie", "the variable BEAMLINE_COOKIE"));
    }
}
