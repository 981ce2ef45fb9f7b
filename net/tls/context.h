/* Builds the OpenSSL context for one use from its files, with every check that is possible before a connection. */
#ifndef DFS_NET_TLS_CONTEXT_H
#define DFS_NET_TLS_CONTEXT_H

#include <stdint.h>

#include "net/auth/security_notes.h"
#include "net/auth/security_options.h"
#include "net/tls/openssl.h"

struct tls_plan {
    bool on, server, grpc;
    bool strict;                           /* warnings are errors, and gRPC checks host names */
    bool among_misnamed;                   /* gRPC client: a certificate of this process does not name its own host */
    bool trusts_anybody;                   /* client: do not verify the server */
    const struct setting *cert, *key, *ca; /* never NULL, but may be unset */
    const char *host;                      /* what cert must name; NULL: anything */
    const char *names, *domain;            /* allowed common names of clients, and their allowed suffix; NULL or both "": any */
    const struct setting *min_version, *max_version, *cipher_suites; /* never NULL, but may be unset */
};

struct tls_context {
    SSL_CTX *ssl;
    struct tls_plan plan; /* a deep copy, for the renewal; names and domain are not NULL */
    uint64_t etag;       /* tls_plan_etag() before the files were read */
    bool verifies;
    bool misnamed; /* its certificate does not name plan.host */
    bool invalid; /* peers reject its certificate, for its dates or its issuer */
    struct security_notes notes;
    const char *setting; /* the certificate's setting; NULL: no certificate */
    int64_t expires_s;   /* Unix time of the earliest expiry in its chain */
    int64_t warn_s;      /* Unix time at which the expiry warning starts */
    uint32_t users;      /* reference count, kept by net/tls/setup.c */
    const char *failure; /* of a foreign context: why a handshake has last failed, as a static text */

    /* what `plan` points to */
    struct setting settings[6];
    char texts[];
};

/* Reads files.  before: the context that it is to replace, or NULL; an invalid certificate does not replace a valid one.
 * The result has one user.  NULL: see tls_error_text().  Any thread. */
struct tls_context *tls_context_new(const struct tls_plan *p, const struct tls_context *before);
/* A client's context for a host outside the cluster.  It has no certificate, and trusts those in the PEM text `ca`, or the system's
 * if that is "".  It has one user.  Blocks on the disk.  NULL: see tls_error_text().  Any thread, after openssl_init(). */
struct tls_context *tls_context_new_foreign(const char *ca);
/* A context that has no certificate and checks none, for pre-shared keys.  It has one user.  NULL: see tls_error_text().  Any
 * thread. */
struct tls_context *tls_context_new_bare(bool server);
/* Adds the certificates in that file to those which c trusts.  Blocks on the disk.  False: see tls_error_text().
 * Call it before c has sessions. */
bool tls_context_trust(struct tls_context *c, const struct setting *ca);
/* A number that changes when one of the plan's files does.  Blocks on the disk.  Any thread. */
uint64_t tls_plan_etag(const struct tls_plan *p);
/* After the last of its sessions.  NULL is allowed. */
void tls_context_free(struct tls_context *c);
/* A session for the server's side (host NULL) or for a client of host, which must outlive it.  NULL: no memory.  Any thread. */
SSL *tls_context_session(struct tls_context *c, char *host);
/* The expiry of the peer's or CA's certificate for which this thread has last rejected a peer, in Unix seconds, or 0. */
uint64_t tls_last_expiry_s(void);

/* Records what is wrong with a setting, for tls_error_text() on the same thread, and returns false. */
bool tls_fail(const struct setting *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* For a weakness that SeaweedFS tolerates: adds a note and returns true, or acts as tls_fail() if `strict`. */
bool tls_warn(struct security_notes *notes, bool strict, const struct setting *s, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
const char *tls_error_text(void);

#endif
