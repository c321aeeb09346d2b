/* A C node for the tests; see foreign.rs. Arguments: the name before the '@', and the cookie. */

#include <arpa/inet.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <ei.h>

static ei_cnode node;

/* Replies to {'$gen_call', {From, Tag}, Request}. `seen` lists the operations received on this connection. */
static void reply(int fd, const char *message, const char *seen) {
    char atom[MAXATOMLEN_UTF8];
    int at = 0, ignored;
    erlang_pid from;
    if (ei_decode_version(message, &at, &ignored) || ei_decode_tuple_header(message, &at, &ignored) ||
        ei_decode_atom(message, &at, atom) || ei_decode_tuple_header(message, &at, &ignored) ||
        ei_decode_pid(message, &at, &from))
        return;
    int tag = at;
    if (ei_skip_term(message, &at)) return;

    ei_x_buff out;
    ei_x_new_with_version(&out);
    ei_x_encode_tuple_header(&out, 2);
    ei_x_append_buf(&out, message + tag, at - tag);
    ei_decode_atom(message, &at, atom);
    erlang_ref reference;
    if (!strcmp(atom, "pid")) ei_x_encode_pid(&out, ei_self(&node));
    else if (!strcmp(atom, "ref") && !ei_make_ref(&node, &reference)) ei_x_encode_ref(&out, &reference);
    else if (!strcmp(atom, "tag")) ei_x_encode_atom(&out, ei_decode_ref(message, &tag, &reference) ? "other" : "reference");
    else if (!strcmp(atom, "seen")) ei_x_encode_binary(&out, seen, strlen(seen));
    else ei_x_encode_atom(&out, "yes");
    ei_send(fd, &from, out.buff, out.index);
    ei_x_free(&out);
}

static void *serve(void *argument) {
    int fd = (intptr_t)argument, result;
    char seen[1024] = "";
    erlang_msg control;
    ei_x_buff in;
    ei_x_new(&in);
    while (in.index = 0, (result = ei_xreceive_msg(fd, &control, &in)) != ERL_ERROR) {
        if (result == ERL_TICK) continue;
        snprintf(seen + strlen(seen), sizeof seen - strlen(seen), "%ld ", control.msgtype);
        if (control.msgtype == ERL_SEND || control.msgtype == ERL_REG_SEND) reply(fd, in.buff, seen);
    }
    fprintf(stderr, "closed after [%s]\n", seen);
    ei_x_free(&in);
    ei_close_connection(fd);
    return NULL;
}

int main(int count, char **arguments) {
    if (count != 3) return 2;
    signal(SIGPIPE, SIG_IGN);
    char name[MAXNODELEN];
    snprintf(name, sizeof name, "%s@127.0.0.1", arguments[1]);
    struct in_addr loopback = {htonl(INADDR_LOOPBACK)};
    if (ei_init() || ei_connect_xinit(&node, "127.0.0.1", arguments[1], name, &loopback, arguments[2], 7) < 0) return 1;
    int port = 0, listener = ei_xlisten(&node, &loopback, &port, 16);
    if (listener < 0 || ei_publish(&node, port) < 0) return 1;
    fprintf(stderr, "ready\n");
    for (;;) {
        ErlConnect peer;
        pthread_t thread;
        intptr_t fd = ei_accept(&node, listener, &peer);
        if (fd < 0) continue;
        fprintf(stderr, "accepted %s\n", peer.nodename);
        pthread_create(&thread, NULL, serve, (void *)fd);
    }
}
