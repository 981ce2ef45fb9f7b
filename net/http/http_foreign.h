/* Requests to a host outside the cluster that the operator has named, such as a webhook or an OIDC issuer.
 *
 * They carry no proof, token or certificate of the cluster.  HTTPS verifies the host's name.  A redirect is a response like any
 * other, and is not followed.  Nothing blocks the loop, and each host has its own connections and its own thread for name
 * resolution, so one that hangs delays no other.  Unless a function says otherwise, it belongs to the loop's thread. */
#ifndef DFS_NET_HTTP_HTTP_FOREIGN_H
#define DFS_NET_HTTP_HTTP_FOREIGN_H

#include "net/http/http_client.h"
#include "net/text/text_buffer.h"

#define FOREIGN_URL_MAX 2048u

struct foreign_host;

/* NULL if the URL is "http[s]://HOST[:PORT][/PATH][?QUERY]" without a user or a fragment; otherwise what is wrong, as a static
 * text.  Any thread. */
const char *foreign_url_error(const char *url);
/* NULL if the PEM text has a certificate; otherwise what is wrong, until this thread's next call.  Main thread of a command. */
const char *foreign_ca_error(const char *ca);

/* ca: the PEM certificates to trust, or "" for the system's.  The texts are copied.  HTTPS needs an earlier openssl_init().
 * DFS_EINVAL: see foreign_url_error().  DFS_ENOMEM. */
int foreign_host_new(struct loop *loop, const char *url, const char *ca, struct foreign_host **out);
/* All its calls must have ended or been cancelled.  Allowed inside done(), and after the loop has ended.  NULL is allowed. */
void foreign_host_free(struct foreign_host *h);

/* A request to the host's URL.  The caller zeroes it, and keeps it and what it points to until done() or foreign_cancel(). */
struct foreign_call {
    enum http_method method;
    struct bytes headers; /* "Name: value\r\n" lines, without Host and Content-Length */
    struct bytes body;
    uint32_t timeout_ms;   /* of the whole call, name resolution included */
    uint32_t response_max; /* bytes of the response's body; more ends the call with DFS_ETOOBIG */
    /* Called once, and never inside foreign_start().  rc is 0 if the response is complete, whatever its status.  With an error, the
     * status is 0 unless the head has arrived.  The response is followed by a NUL, and is valid during the call.  done() may free
     * or restart the call.  The host may receive a request twice, if it has closed a kept connection without a response. */
    void (*done)(struct foreign_call *call, int rc, int status, struct bytes response);
    const char *error; /* during done() with an error: one line, without any text from the host */

    /* private */
    struct foreign_host *host; /* NULL: not running */
    struct http_call *http;
    struct loop_timer timer;
    struct text_buffer response;
    uint64_t deadline_ms;
    int rc, status;
    bool has_ended;
};

/* Every failure is reported by done(). */
void foreign_start(struct foreign_host *h, struct foreign_call *call);
/* Ends the call without done().  Does nothing if it is not running. */
void foreign_cancel(struct foreign_call *call);

#endif
