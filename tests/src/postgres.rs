//! A private PostgreSQL server, and its standbys.

use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::postgres_template::Template;
use crate::{DEADLINE, HOST, Program, free_port, postgres_programs, skip, unique, wait_until};

/// A server on loopback, with a certificate for `localhost`. TCP clients need a password. It is removed when dropped.
pub struct Postgres {
    programs: PathBuf,
    folder: PathBuf,
    port: u16,
    user: Option<u32>,
}

impl Postgres {
    /// Starts the server. Records a skip and returns `None` if it is not installed.
    ///
    /// Servers with the same `test` have different system identifiers.
    pub fn start(test: &str) -> Option<Self> {
        let Some(programs) = postgres_programs::find() else {
            skip(test, "postgres (a server of version 13 or later)");
            return None;
        };
        let server = Self::without_data(programs);
        server.create_data(test);
        server.create_certificate();
        let settings = format!(
            "listen_addresses = '{HOST}'\nport = {}\nunix_socket_directories = '{}'\nssl = on\nfsync = off\n",
            server.port,
            server.folder.display()
        );
        fs::write(server.folder.join("data/postgresql.auto.conf"), settings).expect("the file should be written");
        server.resume();
        Some(server)
    }

    fn without_data(programs: PathBuf) -> Self {
        let folder = std::env::temp_dir().join(unique("postgres").replace('@', "_"));
        fs::create_dir(&folder).expect("the folder should be created");
        let user = postgres_programs::user();
        chown(&folder, user, user).expect("the owner should change");
        Self { programs, folder, port: free_port(), user }
    }

    fn create_data(&self, test: &str) {
        let arguments = ["-D", "data", "-U", "admin", "-E", "UTF8", "--no-sync", "--auth-host=scram-sha-256"];
        let data = self.folder.join("data");
        let template = Template::claim(test, &self.programs, &arguments);
        if let Some(template) = &template
            && template.exists()
        {
            return template.copy_to(&data, self.user);
        }
        self.run("initdb", &arguments);
        if let Some(template) = template {
            template.create_from(&data);
        }
    }

    /// Creates the user `app` with the password `hunter2`, who can create tables in the database `postgres`.
    pub fn create_app_user(&self) {
        self.execute(&["CREATE USER app PASSWORD 'hunter2'", "GRANT CREATE ON SCHEMA public TO app"]);
    }

    /// Lets TCP clients send their passwords as they are, because SCRAM is slow in a debug build.
    pub fn use_plain_passwords(&self) {
        let file = self.folder.join("data/pg_hba.conf");
        let rules = fs::read_to_string(&file).expect("the server's rules");
        fs::write(file, rules.replace("scram-sha-256", "password")).expect("the file should be written");
        self.execute(&["SELECT pg_reload_conf()"]);
    }

    /// Starts a standby from a physical backup of this server. It follows asynchronously.
    pub fn start_standby(&self) -> Self {
        let standby = Self::without_data(self.programs.clone());
        let source = format!("host={} port={} user=admin", self.folder.display(), self.port);
        standby.run("pg_basebackup", &["-D", "data", "-d", &source, "-R", "-c", "fast", "--no-sync"]);
        let settings = format!("port = {}\nunix_socket_directories = '{}'\n", standby.port, standby.folder.display());
        let file = fs::OpenOptions::new().append(true).open(standby.folder.join("data/postgresql.auto.conf"));
        file.and_then(|mut file| file.write_all(settings.as_bytes())).expect("the file should be written");
        std::os::unix::fs::symlink(self.folder.join("certs"), standby.folder.join("certs")).expect("a link");
        standby.resume();
        standby
    }

    /// Makes this standby a primary, on a new timeline.
    pub fn promote(&self) {
        self.run("pg_ctl", &["-D", "data", "promote"]);
    }

    /// Stops the server without a checkpoint, and without waiting for its standbys.
    pub fn crash(&self) {
        self.run("pg_ctl", &["-D", "data", "-m", "immediate", "stop"]);
    }

    fn create_certificate(&self) {
        let out = self.folder.join("certs");
        let made =
            Program::run("beamline", 1, &["certs", "new", "--host", "localhost", "--out", &out.to_string_lossy()]);
        assert!(made.status.success(), "{made:?}");
        for extension in ["crt", "key"] {
            let file = self.folder.join(format!("data/server.{extension}"));
            fs::copy(out.join(format!("localhost/tls.{extension}")), &file).expect("the file should be copied");
            fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).expect("the mode should change");
            chown(&file, self.user, self.user).expect("the owner should change");
        }
    }

    /// Stops the server, which closes all connections.
    pub fn stop(&self) {
        self.run("pg_ctl", &["-D", "data", "-m", "fast", "stop"]);
    }

    /// Starts the server again after [`stop`](Self::stop).
    pub fn resume(&self) {
        self.run("pg_ctl", &["-D", "data", "-l", "log", "start"]);
    }

    /// Runs statements as the administrator, and returns their rows and command tags, one per line.
    pub fn execute(&self, statements: &[&str]) -> String {
        self.execute_in("postgres", statements)
    }

    /// Like [`execute`](Self::execute), in another database.
    pub fn execute_in(&self, database: &str, statements: &[&str]) -> String {
        let (folder, port) = (self.folder.to_string_lossy(), self.port.to_string());
        let mut arguments = vec!["-XAt", "-v", "ON_ERROR_STOP=1", "-h", &folder, "-p", &port, "-U", "admin", database];
        arguments.extend(statements.iter().flat_map(|statement| ["-c", statement]));
        self.run("psql", &arguments)
    }

    /// Starts PgBouncer in this `pool_mode` for one account, and returns it with its port. Records a skip and returns
    /// `None` if it is not installed.
    pub fn start_pooler(&self, test: &str, mode: &str, user: &str, password: &str) -> Option<(Program, u16)> {
        let Some(pgbouncer) = test_support::find_program("pgbouncer") else {
            skip(test, "pgbouncer");
            return None;
        };
        let port = free_port();
        let settings = format!(
            "[databases]\n* = host={HOST} port={}\n[pgbouncer]\nlisten_addr = {HOST}\nlisten_port = {port}\n\
             unix_socket_dir =\nauth_type = plain\nauth_file = accounts\npool_mode = {mode}\n",
            self.port
        );
        let file = format!("{mode}.ini");
        fs::write(self.folder.join(&file), settings).expect("the file should be written");
        fs::write(self.folder.join("accounts"), format!("{user:?} {password:?}\n"))
            .expect("the file should be written");
        let pooler = Program::spawn(self.command(pgbouncer, &[&file]));
        wait_until("PgBouncer listens", DEADLINE, || TcpStream::connect((HOST, port)).map(drop));
        Some((pooler, port))
    }

    /// Points a pooler of this server at `target`. Its clients stay connected.
    pub fn redirect_pooler(&self, pooler: &Program, mode: &str, target: &Postgres) {
        let file = self.folder.join(format!("{mode}.ini"));
        let settings = fs::read_to_string(&file).expect("the pooler's settings");
        let (_, rest) = settings.split_once("[pgbouncer]").expect("its section");
        let settings = format!("[databases]\n* = host={HOST} port={}\n[pgbouncer]{rest}", target.port);
        fs::write(file, settings).expect("the file should be written");
        pooler.signal("HUP");
    }

    /// Returns the folder of `psql`, `pg_dump` and the other programs of this version.
    pub fn programs(&self) -> &Path {
        &self.programs
    }

    /// Returns the TCP port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the folder that holds the Unix socket, and the CA in `certs/ca.crt`.
    pub fn folder(&self) -> &Path {
        &self.folder
    }

    fn command(&self, program: impl AsRef<Path>, arguments: &[&str]) -> Command {
        let mut command = postgres_programs::command(&self.programs.join(program));
        command.args(arguments).current_dir(&self.folder);
        command
    }

    #[track_caller]
    fn run(&self, program: &str, arguments: &[&str]) -> String {
        let output = self.command(program, arguments).output().expect("the program should start");
        let log = fs::read_to_string(self.folder.join("log")).unwrap_or_default();
        assert!(output.status.success(), "{output:?}\n{log}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        // The server may have stopped already.
        let _ = self.command("pg_ctl", &["-D", "data", "-m", "immediate", "stop"]).output();
        let _ = fs::remove_dir_all(&self.folder);
    }
}
