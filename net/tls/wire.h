/* The encrypted side of a session: OpenSSL receives and sends through a plain struct sock, and so through the seam of net/sys. */
#ifndef DFS_NET_TLS_WIRE_H
#define DFS_NET_TLS_WIRE_H

#include "net/sys/sock.h"
#include "net/tls/openssl.h"

#define TLS_GATHER_BYTES ((size_t)4 * SSL3_RT_MAX_PLAIN_LENGTH)

struct tls_wire {
    struct sock sock;
    /* Set before a call of OpenSSL.  At 0 it is told to come back, so records that carry nothing cannot hold the thread.  It
     * becomes 0 when the socket is empty. */
    size_t receives_left;
    bool more;  /* another record follows at once */
    bool ended; /* the other end sends no more */
    /* Kept from OpenSSL, which allows no reading after an error: an answer may have come before the other end closed. */
    int send_errno;
    /* Private.  Records that are not in the socket: on the stack while they are gathered, afterwards on the heap. */
    char *records;
    size_t records_sent, records_bytes;
    bool gathering;
};

/* w outlives ssl.  offer_kernel: OpenSSL may hand the keys for sending to the kernel.  False: no memory. */
bool tls_wire_attach(struct tls_wire *w, SSL *ssl, bool offer_kernel);
/* After the handshake: the kernel has taken them, and encrypts whatever is sent on the socket. */
bool tls_wire_kernel_sends(SSL *ssl);

/* SSL_write_ex() of up to TLS_GATHER_BYTES, with one send for all its records.  The wire keeps what the socket does not take; it
 * must keep nothing yet. */
int tls_wire_write_gathered(struct tls_wire *w, SSL *ssl, const char *p, size_t n);
/* Sends what it keeps.  False: the socket is full. */
bool tls_wire_flush(struct tls_wire *w);
/* As sock_close(). */
void tls_wire_close(struct tls_wire *w, bool reset);

#endif
