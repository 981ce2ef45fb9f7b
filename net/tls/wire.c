#include "net/tls/wire.h"

#include <errno.h>
#include <pthread.h>

static BIO_METHOD *method;

static int wire_read(BIO *bio, char *buf, int n)
{
    struct tls_wire *w = ossl.BIO_get_data(bio);

    ossl.BIO_clear_retry_flags(bio);
    if (w->receives_left > 0) {
        ssize_t got = sock_recv(&w->sock, buf, (size_t)n);
        w->receives_left = got == n ? w->receives_left - 1 : 0;
        w->ended = got == 0;
        if (got != -1 || errno != EAGAIN)
            return (int)got;
    }
    ossl.BIO_set_retry_read(bio);
    return -1;
}

static int wire_write(BIO *bio, const char *p, int n)
{
    struct tls_wire *w = ossl.BIO_get_data(bio);
    struct iovec iov = {(void *)(uintptr_t)p, (size_t)n};

    ossl.BIO_clear_retry_flags(bio);
    ssize_t sent = w->send_errno == 0 ? sock_sendv(&w->sock, &iov, 1, w->more) : n;
    if (sent != -1)
        return (int)sent;
    if (errno == EAGAIN) {
        ossl.BIO_set_retry_write(bio);
        return -1;
    }
    w->send_errno = errno;
    return n;
}

static long wire_control(BIO *bio, int command, long number, void *arg)
{
    (void)number, (void)arg;
    if (command == BIO_CTRL_EOF)
        return ((const struct tls_wire *)ossl.BIO_get_data(bio))->ended;
    return command == BIO_CTRL_FLUSH;
}

static void make_method(void)
{
    method = ossl.BIO_meth_new(ossl.BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "sock");
    if (method == NULL)
        return;
    ossl.BIO_meth_set_read(method, wire_read);
    ossl.BIO_meth_set_write(method, wire_write);
    ossl.BIO_meth_set_ctrl(method, wire_control);
}

bool tls_wire_attach(struct tls_wire *w, SSL *ssl, bool offer_kernel)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, make_method);
    BIO *bio = method != NULL ? ossl.BIO_new(method) : NULL;
    if (bio == NULL)
        return false;
    ossl.BIO_set_data(bio, w);
    ossl.BIO_set_init(bio, 1);
    ossl.SSL_set_bio(ssl, bio, bio);
    if (!offer_kernel)
        return true;
    /* Only a socket of OpenSSL's own kind can pass keys to the kernel. */
    ossl.SSL_set_options(ssl, SSL_OP_ENABLE_KTLS);
    return ossl.SSL_set_wfd(ssl, w->sock.fd) == 1;
}

bool tls_wire_kernel_sends(SSL *ssl)
{
    return ossl.BIO_ctrl(ossl.SSL_get_wbio(ssl), BIO_CTRL_GET_KTLS_SEND, 0, NULL) > 0;
}
