#include "net/tls/wire.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#define GATHER_ROOM (TLS_GATHER_BYTES + 8192) /* includes the framing of the smallest records that a client can request */

static BIO_METHOD *method;

/* The socket reports an error only once, to whichever call comes first. */
static void note_error(struct tls_wire *w)
{
    if (errno == ETIMEDOUT || errno == EHOSTUNREACH || errno == ENETUNREACH)
        w->outage_errno = errno;
}

static int wire_read(BIO *bio, char *buf, int n)
{
    struct tls_wire *w = BIO_get_data(bio);

    BIO_clear_retry_flags(bio);
    if (w->receives_left > 0) {
        ssize_t got = sock_recv(&w->sock, buf, (size_t)n);
        w->receives_left = got == n ? w->receives_left - 1 : 0;
        w->ended = got == 0;
        if (got == -1)
            note_error(w);
        if (got == 0 && w->outage_errno != 0)
            return -1;
        if (got != -1 || errno != EAGAIN)
            return (int)got;
    }
    BIO_set_retry_read(bio);
    return -1;
}

/* Returns how many bytes were consumed; after an error, all of them. */
static size_t put(struct tls_wire *w, const char *p, size_t n)
{
    struct iovec iov = {(void *)(uintptr_t)p, n};

    if (n == 0 || w->send_errno != 0)
        return n;
    ssize_t sent = sock_sendv(&w->sock, &iov, 1, w->more);
    if (sent != -1)
        return (size_t)sent;
    if (errno == EAGAIN)
        return 0;
    note_error(w);
    w->send_errno = errno;
    return n;
}

bool tls_wire_flush(struct tls_wire *w)
{
    if (w->records == NULL)
        return true;
    w->records_sent += put(w, w->records + w->records_sent, w->records_bytes - w->records_sent);
    if (w->records_sent < w->records_bytes)
        return false;
    free(w->records);
    w->records = NULL;
    return true;
}

static size_t add_record(struct tls_wire *w, const char *p, size_t n)
{
    if (n > GATHER_ROOM - w->records_bytes)
        return 0;
    memcpy(w->records + w->records_bytes, p, n);
    w->records_bytes += n;
    return n;
}

static void keep_unsent(struct tls_wire *w, const char *p, size_t n)
{
    w->records = n > 0 ? malloc(n) : NULL;
    w->records_sent = 0;
    w->records_bytes = n;
    if (w->records != NULL)
        memcpy(w->records, p, n);
    else if (n > 0)
        w->send_errno = ENOMEM;
}

int tls_wire_write_gathered(struct tls_wire *w, SSL *ssl, const char *p, size_t n)
{
    char room[GATHER_ROOM];
    size_t written;

    w->records = room;
    w->records_bytes = 0;
    w->gathering = true;
    int rc = SSL_write_ex(ssl, p, n, &written);
    w->gathering = false;
    size_t sent = put(w, room, w->records_bytes);
    keep_unsent(w, room + sent, w->records_bytes - sent);
    return rc;
}

static int wire_write(BIO *bio, const char *p, int n)
{
    struct tls_wire *w = BIO_get_data(bio);
    size_t taken = 0;

    BIO_clear_retry_flags(bio);
    if (w->gathering)
        taken = add_record(w, p, (size_t)n);
    else if (tls_wire_flush(w))
        taken = put(w, p, (size_t)n);
    if (taken > 0)
        return (int)taken;
    BIO_set_retry_write(bio);
    return -1;
}

static long wire_control(BIO *bio, int command, long, void *)
{
    if (command == BIO_CTRL_EOF)
        return ((const struct tls_wire *)BIO_get_data(bio))->ended;
    return command == BIO_CTRL_FLUSH;
}

static void make_method(void)
{
    method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "sock");
    if (method == NULL)
        return;
    BIO_meth_set_read(method, wire_read);
    BIO_meth_set_write(method, wire_write);
    BIO_meth_set_ctrl(method, wire_control);
}

bool tls_wire_attach(struct tls_wire *w, SSL *ssl, bool offer_kernel)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, make_method);
    BIO *bio = method != NULL ? BIO_new(method) : NULL;
    if (bio == NULL)
        return false;
    BIO_set_data(bio, w);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl, bio, bio);
    if (!offer_kernel)
        return true;
    /* Only OpenSSL's own socket BIO can pass keys to the kernel. */
    SSL_set_options(ssl, SSL_OP_ENABLE_KTLS);
    return SSL_set_wfd(ssl, w->sock.fd) == 1;
}

void tls_wire_close(struct tls_wire *w, bool reset)
{
    sock_close(&w->sock, reset);
    free(w->records);
    w->records = NULL;
}

bool tls_wire_kernel_sends(SSL *ssl)
{
    return BIO_ctrl(SSL_get_wbio(ssl), BIO_CTRL_GET_KTLS_SEND, 0, NULL) > 0;
}
