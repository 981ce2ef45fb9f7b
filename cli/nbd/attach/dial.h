/* How a relay gets to a gateway: the addresses, the credentials, and the NBD handshake.  No other file of the relay knows how it
 * is authenticated.  A dial belongs to its loop, and its callback never runs inside a call of the owner. */
#ifndef DFS_CLI_NBD_ATTACH_DIAL_H
#define DFS_CLI_NBD_ATTACH_DIAL_H

#include "cli/fs/known_gateways.h"
#include "gateway/nbd/option_stream.h"
#include "net/addr.h"
#include "net/sys/loop.h"
#include "net/sys/sock.h"
#include "net/tls/tls.h"

#define DIAL_TARGETS_MAX 64u
#define DIAL_ERROR_MAX   640u

/* What the operator has given.  The texts are borrowed. */
struct dial_settings {
    const char *gateways;             /* a comma list of HOST, HOST:PORT and absolute paths; "" for the key's, or the default */
    const char *tls_dir, *key_file;   /* or "" */
    char learned[NBD_STRING_MAX + 1]; /* further gateways of the key, which one of them has named */
};

/* The result of reading the files and resolving the names.  A name may have several addresses. */
struct dial_plan {
    struct dial_target {
        struct sockaddr_storage address;
        socklen_t address_bytes;
        char host[ADDR_HOST_MAX + 1]; /* for the certificate; "" for a Unix socket */
        char text[ADDR_TEXT_MAX];
        struct dial_history {
            uint32_t failures; /* how often the gateway has lately failed the relay */
            uint64_t failed_ms;
        } history; /* for the plan's owner */
    } targets[DIAL_TARGETS_MAX];
    uint32_t count;   /* 0 if no name resolves */
    bool is_blank;    /* it only holds the place of one whose files cannot be read */
    bool has_several; /* gateways were listed */
    struct tls_context *tls;
    struct partition_key key;     /* its id is 0 without a key */
    struct known_gateways *known; /* NULL unless the targets are those of the key */
};

/* Blocks; any thread.  DFS_EINVAL, with a line in `error`; DFS_ENOMEM. */
int dial_plan_new(const struct dial_settings *settings, struct dial_plan **out, char error[DIAL_ERROR_MAX]);
/* The target to try first: the operator's first, or of a key's gateways one on this host, or else one that depends on the disk. */
uint32_t dial_plan_first(const struct dial_plan *p, const char *disk);
/* Its dials may go on.  Their thread, if it has had any.  NULL is allowed. */
void dial_plan_free(struct dial_plan *p);

enum dial_result {
    DIAL_DONE,
    DIAL_UNREACHABLE, /* or the connection broke */
    DIAL_REJECTED,    /* another attempt may succeed */
    DIAL_NOT_YET,     /* the gateway would serve the disk, but waits for the cluster */
    DIAL_NO_DISK,
    DIAL_DETACHED, /* the disk is no longer attached to the client */
};

struct dial {
    bool was_stalled; /* set by the owner, for the gateway: as in struct nbd_session */
    /* After DIAL_DONE for a disk, the callback takes `sock`.  Otherwise `error` has a line, which names the gateway. */
    void (*done)(struct dial *d, enum dial_result result);
    struct sock sock;
    struct nbd_session session;        /* its size, and whether it is read-only */
    char gateways[NBD_STRING_MAX + 1]; /* the valid addresses that the gateway has named, with commas between them */
    char error[DIAL_ERROR_MAX];

    /* private */
    struct loop *loop;
    struct loop_timer timer;
    struct dial_target target;
    struct tls_context *tls;
    struct tls_psk key; /* its identity is "" if there is none */
    const char *disk;
    struct nbd_client client;
    int connect_error;
    bool has_greeting, has_header;
    uint32_t option; /* whose reply is awaited */
    struct nbd_option_reply reply;
    struct nbd_output output;
    uint32_t received_bytes;
    char input[NBD_STRING_MAX];
};

/* Once, before the other calls. */
void dial_init(struct dial *d, struct loop *loop, void (*done)(struct dial *d, enum dial_result result));
/* Opens the disk, whose name is borrowed, at that target of the plan.  Only the greeting has a time limit.  Without a disk and a
 * client, the dial is a probe, and ends with the greeting. */
void dial_start(struct dial *d, const struct dial_plan *plan, uint32_t target, const char *disk, const struct nbd_client *client);
bool dial_is_running(const struct dial *d);
/* No callback follows.  It may be started again. */
void dial_cancel(struct dial *d);

#endif
