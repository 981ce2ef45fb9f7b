/* From the files of one use to an OpenSSL context, with every check that can be made before a connection. */
#ifndef DFS_NET_TLS_CONTEXT_H
#define DFS_NET_TLS_CONTEXT_H

#include <stdbool.h>
#include <stdint.h>

#include "net/auth/security_options.h"
#include "net/tls/openssl.h"

struct tls_plan {
    bool on, server, grpc;
    bool trusts_anybody;                   /* client */
    const struct setting *cert, *key, *ca; /* never NULL, but may be unset */
    const char *host;                      /* what cert must name; NULL: anything */
    const char *names, *domain;            /* allowed common names of clients, and their allowed end; NULL or both "": any */
};

struct tls_context {
    SSL_CTX *ssl;
    bool grpc, verifies;
    char *names, *domain;
    const char *setting; /* the name of the certificate's; NULL: it has none */
    int64_t expires_s;   /* Unix time, the first of its chain */
    uint32_t users;      /* net/tls/setup.c counts them */
};

/* Reads files.  NULL: see tls_refusal().  Main thread. */
struct tls_context *tls_context_new(const struct tls_plan *p);
/* After the last of its sessions.  NULL is allowed. */
void tls_context_free(struct tls_context *c);
/* A session for the server's side (host NULL) or for a client of host, which must outlive it.  NULL: no memory.  Any thread. */
SSL *tls_context_session(struct tls_context *c, char *host);

/* Notes what is wrong with a setting, for tls_refusal(), and returns false.  Main thread. */
bool tls_refuse(const struct setting *s, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
const char *tls_refusal(void);

#endif
