/* A daemon tells other processes of its machine the path of its dfs.key.  It tells no secret, because an abstract socket also
 * reaches the containers on the host's network.  Its sockets are named after the port of a master, its current directory, and the
 * port of its volume server, so nothing has to be configured or cleaned up. */
#ifndef DFS_CLI_MACHINE_KEY_SOCKET_H
#define DFS_CLI_MACHINE_KEY_SOCKET_H

#include <event2/event_struct.h>
#include <limits.h>

#include "master/machines/dfs_key.h"
#include "net/sys/loop.h"

/* Zeroed, it is closed. */
struct key_socket {
    struct event events[3];
    uint32_t count; /* of those that listen */
    char path[PATH_MAX];
};

/* Tells dfs_key_path() to those who ask for the first of these masters, or in this directory, or for server_port unless
 * that is 0.  A failure is ignored.  On the loop's thread. */
void key_socket_open(struct key_socket *s, struct loop *loop, const char *masters, uint16_t server_port);
void key_socket_close(struct key_socket *s);

/* Whose daemons are believed.  Except for root, the user must also own the file. */
enum key_trust {
    TRUST_OF_COMMAND, /* the next, the service's user, and for root also who has run sudo, or owns the current directory */
    TRUST_OF_DAEMON,  /* root and the caller's own user */
    TRUST_OTHERS,     /* all whom a command does not believe, only to explain why no key was found */
};

/* The caller zeroes it, sets the first four fields, and wipes `key`. */
struct key_search {
    const char *masters;
    bool are_default; /* nobody has named them, so the daemons of the current directory count too, and no cluster is preferred */
    enum key_trust trust;
    const char *own_file; /* NULL, or a dfs.key that counts as one more daemon */

    struct dfs_key key;
    char path[PATH_MAX];  /* of that key, or "" */
    bool is_own_file;     /* no daemon has offered it */
    char rival[PATH_MAX]; /* "MASTER (FILE)" of another cluster that fits as well, or "" */

    int fit;             /* private: key_file_fit() of `key` */
    uint16_t asked_port; /* private: the last one */
};

/* Finds the dfs.key of the local cluster that fits the masters best.  Returns false if there is none, or a rival.  Blocks, for a
 * second at most for each daemon; any thread. */
bool key_socket_find(struct key_search *s);
/* 2 if the file lists one of the masters, 1 if one is on loopback and may stand for another address that it lists, or 0.  Blocks.
 */
int key_file_fit(const struct dfs_key *k, const char *masters);

#endif
