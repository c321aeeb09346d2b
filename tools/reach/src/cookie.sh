# Prints the names and cookies of the nodes among this host's processes, as KEY=VALUE lines. It only reads.
# A line break within an argument or a variable becomes the byte 1.
exec 2>/dev/null
for program in cut grep head sort tr; do
  command -v $program >/dev/null || echo missing=$program
done
first_line() {
  [ -f "$2" ] && printf '%s=%s\n' "$1" "$(head -c 1024 < "$2" | head -n 1)"
}
for id in $(grep -laE 'COOKIE=|-s?name|-progname' /proc/[0-9]*/cmdline /proc/[0-9]*/environ | cut -d/ -f3 | sort -un); do
  [ "$id" = $$ ] && continue
  echo process=
  cd "/proc/$id/cwd" || cd /
  tr '\0\n' '\n\001' < "/proc/$id/cmdline" | while IFS= read -r word; do
    case $last in
      -name | -sname | --name | --sname) printf 'name=%s\n' "$word" ;;
      -setcookie | --cookie) printf 'argument=%s\n' "$word" ;;
      --cookie-file) first_line file "$word" ;;
    esac
    case $before_last$word in
      -setcookie[!+-]*) echo pair= ;;
    esac
    before_last=$last
    last=$word
  done
  tr '\0\n' '\n\001' < "/proc/$id/environ" | while IFS= read -r entry; do
    case $entry in
      BEAMLINE_COOKIE=* | RELEASE_COOKIE=* | ERLANG_COOKIE=* | RELEASE_NODE=*) printf '%s\n' "$entry" ;;
      HOME=*) first_line home "${entry#*=}/.erlang.cookie" || first_line home "${entry#*=}/.config/erlang/.erlang.cookie" ;;
    esac
  done
done
exit 0
