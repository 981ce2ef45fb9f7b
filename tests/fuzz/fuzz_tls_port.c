/* The first bytes of a TLS port, in pieces whose size the input's first byte gives.  That byte also picks HTTP, gRPC or pre-shared
 * keys.  No input knows the keys of its connection, so the owner must never get a byte, and must hear of the end. */
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "conf/security/security_settings.h"
#include "needle/check.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"
#include "net/sys/sock.h"
#include "net/tls/ca.h"
#include "net/tls/setup.h"

#define LAST_STEPS_MAX 1000
#define PSK_CHOICE     125 /* the first byte without its lowest bit */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void set_up_certificates(void)
{
    static struct security_settings settings;
    struct security_options *o = &settings.options;
    static char dir[] = P_tmpdir "/dfs-fuzz-XXXXXX", cert[PATH_MAX], key[PATH_MAX];
    struct identity ca = {0}, node = {0};

    CHECK(rand_init() == 0 && openssl_init() == NULL && mkdtemp(dir) != NULL);
    snprintf(cert, sizeof cert, "%s/cert", dir);
    snprintf(key, sizeof key, "%s/key", dir);
    CHECK(ca_create(&ca, 100) && ca_issue(&ca, "node", 100, &node));
    CHECK(identity_write(&node, false, cert) == 0 && identity_write(&node, true, key) == 0);
    security_settings_init(&settings);
    o->grpc_ca.text = o->https_client.ca.text = o->grpc_master.cert.text = o->https_master.cert.text = cert;
    o->grpc_master.key.text = o->https_master.key.text = key;
    o->https_client_enabled.number = 1;
    CHECK(tls_setup(o, "node", NULL, true) == NULL);
    CHECK(unlink(cert) == 0 && unlink(key) == 0 && rmdir(dir) == 0);
    identity_release(&node);
    identity_release(&ca);
}

/* It knows every second identity. */
static bool find_key(struct bytes identity, struct tls_psk *out)
{
    rand_bytes(out->secret, sizeof out->secret);
    return identity.n % 2 == 0;
}

static void on_recv(evutil_socket_t, short, void *sock)
{
    char byte;

    CHECK(sock_recv(sock, &byte, 1) == -1 && !tls_is_certified(sock) && tls_psk_identity(sock) == NULL);
    if (errno != EAGAIN)
        sock_close(sock, false);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct event_base *base;
    struct sock s;
    int ends[2];

    if (size == 0)
        return 0;
    if (base == NULL) {
        log_threshold = LOG_ERROR;
        set_up_certificates();
        base = event_base_new();
    }
    CHECK(base != NULL && socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);
    sock_init(&s, base, ends[0], on_recv, NULL, &s);
    if (data[0] >> 1 == PSK_CHOICE)
        CHECK(tls_accept_psk(&s, (data[0] & 1) != 0 ? TLS_NBD : TLS_HTTP_MASTER, find_key));
    else
        CHECK(tls_accept(&s, (data[0] & 1) != 0 ? TLS_GRPC_MASTER : TLS_HTTP_MASTER));
    CHECK(sock_wait_recv(&s, true));
    size_t piece = 1 + (size_t)data[0] * data[0] / 4;
    for (size_t at = 1; at < size && s.fd != -1; at += piece) {
        (void)send(ends[1], data + at, size - at < piece ? size - at : piece, MSG_NOSIGNAL);
        event_base_loop(base, EVLOOP_NONBLOCK);
    }
    close(ends[1]);
    for (int i = 0; i < LAST_STEPS_MAX && s.fd != -1; i++)
        event_base_loop(base, EVLOOP_NONBLOCK);
    CHECK(s.fd == -1 && ERR_peek_error() == 0);
    return 0;
}
