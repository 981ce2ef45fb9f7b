/* The least that a server can do for a durable large write.  It receives, computes a CRC-32C, forwards to its peers while the body
 * arrives, writes directly, and shares flushes.  It has no index, no MD5 and no page cache, and trusts its clients.  Each
 * connection has a thread.  It answers assigns too, so that `dfs benchmark` can be its client.
 *
 * usage: write_floor PORT FILE HOST [PEER ...]     With peers, it uses TLS with tls/node.crt. */
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <isa-l/crc.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define BODY_MAX           (18 << 20)
#define PIECE_BYTES        (128 << 10)
#define BLOCK_BYTES        4096
#define HUGE_PAGE_BYTES    (2 << 20)
#define PREALLOCATED_BYTES (64 << 20)
#define PEERS_MAX          2
#define COPY               "PUT /copy "

struct link {
    int fd;
    SSL *ssl;
};

struct connection {
    struct link client, peers[PEERS_MAX];
    int connected_peers;
    char *body;
};

static int port, file, host_count;
static char **hosts; /* this one first */
static SSL_CTX *tls;
static atomic_uint ids;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t flushed = PTHREAD_COND_INITIALIZER;
static off_t end_pos, preallocated_pos;
static long written_count, flushed_count;
static bool is_flushing;

/* ---- the network ---- */

static struct sockaddr_in address_of(const char *host)
{
    return (struct sockaddr_in){.sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr = {inet_addr(host)}};
}

static struct link link_of(int fd, int (*handshake)(SSL *))
{
    struct link l = {fd, tls != NULL ? SSL_new(tls) : NULL};

    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (l.ssl != NULL) {
        BIO *out = BIO_push(BIO_new(BIO_f_buffer()), BIO_new_socket(fd, 0));

        BIO_set_write_buffer_size(out, 2L * PIECE_BYTES);
        SSL_set_bio(l.ssl, BIO_new_socket(fd, 0), out);
        handshake(l.ssl);
    }
    return l;
}

static void link_close(struct link l)
{
    SSL_free(l.ssl);
    close(l.fd);
}

static int get(struct link l, char *to, int n)
{
    return l.ssl != NULL ? SSL_read(l.ssl, to, n) : (int)read(l.fd, to, (size_t)n);
}

static bool put(struct link l, const char *from, int n)
{
    if (l.ssl == NULL)
        return write(l.fd, from, (size_t)n) == n;
    return SSL_write(l.ssl, from, n) == n && BIO_flush(SSL_get_wbio(l.ssl)) == 1;
}

static bool respond(struct link l, int status, const char *json)
{
    char text[512];

    return put(l, text, snprintf(text, sizeof text, "HTTP/1.1 %d OK\r\nContent-Length: %zu\r\n\r\n%s", status, strlen(json), json));
}

static void connect_peers(struct connection *c, int count)
{
    for (; c->connected_peers < count; c->connected_peers++) {
        struct sockaddr_in to = address_of(hosts[c->connected_peers + 1]);
        int fd = socket(AF_INET, SOCK_STREAM, 0);

        if (fd == -1 || connect(fd, (void *)&to, sizeof to) == -1)
            err(1, "cannot connect to a peer");
        c->peers[c->connected_peers] = link_of(fd, SSL_connect);
    }
}

/* ---- the disk ---- */

static off_t reserve(off_t bytes)
{
    pthread_mutex_lock(&lock);
    off_t pos = end_pos;

    for (end_pos += bytes; preallocated_pos < end_pos; preallocated_pos += PREALLOCATED_BYTES)
        if (fallocate(file, 0, preallocated_pos, PREALLOCATED_BYTES) == -1)
            err(1, "cannot allocate");
    pthread_mutex_unlock(&lock);
    return pos;
}

/* One flush serves all writes that have ended before it begins. */
static void await_flush(void)
{
    pthread_mutex_lock(&lock);
    for (long mine = ++written_count; flushed_count < mine;) {
        if (is_flushing) {
            pthread_cond_wait(&flushed, &lock);
            continue;
        }
        long covered_count = written_count;

        is_flushing = true;
        pthread_mutex_unlock(&lock);
        if (fdatasync(file) == -1)
            err(1, "cannot flush");
        pthread_mutex_lock(&lock);
        is_flushing = false;
        flushed_count = covered_count;
        pthread_cond_broadcast(&flushed);
    }
    pthread_mutex_unlock(&lock);
}

static void store(const char *body, int length)
{
    int bytes = (length + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;

    if (pwrite(file, body, (size_t)bytes, reserve(bytes)) != bytes)
        err(1, "cannot write");
    await_flush();
}

/* ---- requests; false ends the connection ---- */

/* The first `have` bytes of the body came with the head. */
static bool serve_upload(struct connection *c, int length, int have, int peer_count)
{
    char text[256];
    unsigned crc = ~0u;

    connect_peers(c, peer_count);
    for (int i = 0; i < peer_count; i++)
        if (!put(c->peers[i], text, snprintf(text, sizeof text, COPY "HTTP/1.1\r\nContent-Length: %d\r\n\r\n", length)))
            return false;
    for (int done = 0, n; done < length; done = have) {
        for (; have < length && have - done < PIECE_BYTES; have += n) {
            n = get(c->client, c->body + have, length - have < PIECE_BYTES ? length - have : PIECE_BYTES);
            if (n <= 0)
                return false;
        }
        crc = crc32_iscsi((unsigned char *)c->body + done, have - done, crc);
        for (int i = 0; i < peer_count; i++)
            if (!put(c->peers[i], c->body + done, have - done))
                return false;
    }
    store(c->body, length);
    for (int i = 0; i < peer_count; i++)
        if (get(c->peers[i], text, sizeof text) <= 0)
            return false;
    snprintf(text, sizeof text, "{\"size\":%d,\"eTag\":\"%08x\"}", length, ~crc);
    return respond(c->client, 201, text);
}

static bool serve_assign(const struct connection *c)
{
    char text[256];
    unsigned id = ++ids;
    const char *host = hosts[id % (unsigned)host_count];

    snprintf(text, sizeof text, "{\"fid\":\"1,%x01020304\",\"url\":\"%s:%d\",\"count\":1}", id, host, port);
    return respond(c->client, 200, text);
}

/* A head must arrive in one piece. */
static bool serve_request(struct connection *c)
{
    char head[4096];
    int n = get(c->client, head, sizeof head - 1);

    if (n <= 0)
        return false;
    head[n] = '\0';
    const char *end = strstr(head, "\r\n\r\n"), *field = strcasestr(head, "content-length:");

    if (end == NULL)
        return false;
    long length = field != NULL && field < end ? strtol(strchr(field, ':') + 1, NULL, 10) : 0;
    int have = (int)(head + n - (end + 4));

    if (length == 0)
        return strstr(head, "/dir/assign") != NULL ? serve_assign(c) : respond(c->client, 404, "{}");
    if (length < have || length > BODY_MAX)
        return false;
    memcpy(c->body, end + 4, (size_t)have);
    return serve_upload(c, (int)length, have, strncmp(head, COPY, strlen(COPY)) == 0 ? 0 : host_count - 1);
}

static void *serve(void *fd)
{
    struct connection c = {.client = link_of((int)(intptr_t)fd, SSL_accept), .body = aligned_alloc(HUGE_PAGE_BYTES, BODY_MAX)};

    if (c.body == NULL)
        err(1, "cannot allocate a body");
    madvise(c.body, BODY_MAX, MADV_HUGEPAGE);
    while (serve_request(&c))
        continue;
    link_close(c.client);
    for (int i = 0; i < c.connected_peers; i++)
        link_close(c.peers[i]);
    free(c.body);
    return NULL;
}

static void set_up_tls(void)
{
    tls = SSL_CTX_new(TLS_method());
    SSL_CTX_set_ciphersuites(tls, "TLS_AES_128_GCM_SHA256");
    SSL_CTX_set_num_tickets(tls, 0);
    SSL_CTX_set_read_ahead(tls, 1);
    SSL_CTX_set_default_read_buffer_len(tls, PIECE_BYTES);
    if (SSL_CTX_use_certificate_chain_file(tls, "tls/node.crt") != 1 ||
        SSL_CTX_use_PrivateKey_file(tls, "tls/node.key", SSL_FILETYPE_PEM) != 1)
        errx(1, "cannot load the certificate");
}

int main(int argc, char **argv)
{
    if (argc < 4 || argc > 4 + PEERS_MAX)
        errx(2, "usage: write_floor PORT FILE HOST [PEER ...]");
    signal(SIGPIPE, SIG_IGN);
    port = (int)strtol(argv[1], NULL, 10);
    hosts = argv + 3;
    host_count = argc - 3;
    file = open(argv[2], O_WRONLY | O_CREAT | O_DIRECT, 0600);
    if (file == -1)
        err(1, "cannot open '%s'", argv[2]);

    struct sockaddr_in here = address_of(hosts[0]);
    int listener = socket(AF_INET, SOCK_STREAM, 0);

    if (listener == -1)
        err(1, "cannot create a socket");
    if (host_count > 1)
        set_up_tls();
    else
        setsockopt(listener, IPPROTO_TCP, TCP_CONGESTION, "reno", 4); /* as dfs does for local clients */
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    if (bind(listener, (void *)&here, sizeof here) == -1 || listen(listener, 256) == -1)
        err(1, "cannot listen");
    for (;;) {
        pthread_t thread;
        int fd = accept(listener, NULL, NULL);

        if (fd == -1 || pthread_create(&thread, NULL, serve, (void *)(intptr_t)fd) != 0)
            errx(1, "cannot accept a connection");
        pthread_detach(thread);
    }
}
