//! libpq's password file, whose lines are `HOST:PORT:DATABASE:USER:PASSWORD`.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use tokio_postgres::Config;

use super::ignored::Ignored;
use super::sources::Sources;
use beamline_util::account;
use beamline_util::text::decode;

/// The folders that builds of libpq have as their default. A socket there matches the host `localhost`.
const DEFAULT_SOCKET_FOLDERS: [&str; 3] = ["/tmp", "/run/postgresql", "/var/run/postgresql"];

/// Where to look for a password. The file is read for each connection, so a new password needs no restart.
#[derive(Clone)]
pub(super) struct PasswordFile {
    path: PathBuf,
    /// Whether a setting names the file, so that it is expected to exist.
    is_named: bool,
}

impl PasswordFile {
    /// Returns `None` if there already is a password, or no place to look.
    pub(super) fn new(config: &Config, sources: &mut Sources<'_>) -> Option<PasswordFile> {
        let named = sources.value("passfile", "PGPASSFILE").filter(|path| !path.is_empty());
        if config.get_password().is_some_and(|password| !password.is_empty()) {
            return None;
        }
        let variable = sources.variable;
        let path = match &named {
            Some(path) => PathBuf::from(path),
            None if cfg!(windows) => PathBuf::from(variable("APPDATA")?).join("postgresql/pgpass.conf"),
            None => variable("HOME").map(PathBuf::from).or_else(account::home_folder)?.join(".pgpass"),
        };
        Some(PasswordFile { path, is_named: named.is_some() })
    }

    /// Returns the password in the first line that matches, or why the file is ignored.
    pub(super) async fn find(&self, config: &Config, host: &str, port: u16) -> Result<Option<Vec<u8>>, Ignored> {
        let file = self.clone();
        match beamline_util::threads::spawn_blocking(move || file.read()).await.unwrap_or(Err("it cannot be read")) {
            Ok(content) => Ok(Self::find_in(&content, config, host, port)),
            Err(advice) => {
                let ignored = Ignored::new("the password file (`passfile`, PGPASSFILE or ~/.pgpass)", advice);
                ignored.log();
                Err(ignored)
            }
        }
    }

    fn read(&self) -> Result<Vec<u8>, &'static str> {
        let metadata = match fs::metadata(&self.path) {
            Ok(metadata) => metadata,
            Err(_) if !self.is_named => return Ok(Vec::new()),
            Err(error) if error.kind() == ErrorKind::NotFound => return Err("it does not exist"),
            Err(_) => return Err("it cannot be read"),
        };
        if !metadata.is_file() {
            return Err("it is not a plain file");
        }
        if metadata.len() > beamline_util::MAX_FILE_SIZE {
            return Err("it is larger than 4 MiB");
        }
        #[cfg(unix)]
        if std::os::unix::fs::PermissionsExt::mode(&metadata.permissions()) & 0o077 != 0 {
            return Err("other users have access to it, so run `chmod 600` on it");
        }
        let content = fs::read(&self.path).map_err(|_| "it cannot be read")?;
        // To libpq, a password is bytes. So one in a legacy encoding must reach the server as it is.
        Ok(decode(&content).exact().map_or(content, String::into_bytes))
    }

    pub(super) fn find_in(content: &[u8], config: &Config, host: &str, port: u16) -> Option<Vec<u8>> {
        let user = config.get_user()?;
        let database = config.get_dbname().unwrap_or(user);
        let alias = if DEFAULT_SOCKET_FOLDERS.contains(&host) { "localhost" } else { host };
        let port = port.to_string();
        for mut line in content.split(|byte| *byte == b'\n') {
            while let Some(shorter) = line.strip_suffix(b"\r") {
                line = shorter;
            }
            let fields = split_fields(line);
            let [in_host, in_port, in_database, in_user, password, ..] = &fields[..] else { continue };
            let is_server = (in_host.matches(host) || in_host.matches(alias)) && in_port.matches(&port);
            if is_server && in_database.matches(database) && in_user.matches(user) {
                return Some(password.text.clone()).filter(|password| !password.is_empty());
            }
        }
        None
    }
}

#[derive(Default)]
struct Field {
    text: Vec<u8>,
    has_escape: bool,
}

impl Field {
    fn matches(&self, wanted: &str) -> bool {
        self.text == wanted.as_bytes() || (self.text == b"*" && !self.has_escape)
    }
}

/// Splits a line at its colons. A backslash escapes the next character.
fn split_fields(line: &[u8]) -> Vec<Field> {
    let mut fields = Vec::new();
    let mut field = Field::default();
    let mut bytes = line.iter().copied();
    while let Some(byte) = bytes.next() {
        match byte {
            b':' => fields.push(std::mem::take(&mut field)),
            b'\\' => {
                field.text.push(bytes.next().unwrap_or(byte));
                field.has_escape = true;
            }
            _ => field.text.push(byte),
        }
    }
    fields.push(field);
    fields
}
