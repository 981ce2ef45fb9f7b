/* The least that a cluster can do for `dfs benchmark`.  It speaks just enough HTTP, has no index, checksum or error handling, and
 * trusts its clients.  It appends small blobs to one file whose blocks were written beforehand, with direct writes and shared
 * flushes, and responds when all replicas have flushed.  It serves reads from memory.  Large blobs are kept only there, so their
 * floor is the disk alone: eight direct writes at a time to a new file, with flushes.  Files go into ./data.
 *
 * usage: blob_floor serve HOST [PEER [PEER]]   the master, and the primary of one volume
 *        blob_floor copy                       a peer
 *        blob_floor disk MIB                   writes so much, and prints the seconds */
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <time.h>
#include <unistd.h>

#define MUST(x) ((x) ? (void)0 : err(1, "%s", #x))

enum { MIB = 1 << 20, LOG_BYTES = 128 * MIB, SMALL = 4096, FDS = 4096, KEYS = 1 << 20, BLOCK = 4096 };

static char *log_bytes;                    /* all small blobs, as the file has them */
static _Atomic size_t log_end, flushed[3]; /* here, and on each peer */
static int log_fd, large_fd, wake_fd, peers[2], peer_count;
static sem_t more;
static const char *host;
static struct blob {
    size_t at, n;
} blobs[KEYS];
static struct connection {
    char *in;
    size_t n, awaited;
    unsigned key;
} connections[FDS];
static int waiting[FDS];
static unsigned waiting_first, waiting_last, next_key = 1;

static char *memory(size_t n)
{
    char *p = aligned_alloc(2 * MIB, n);

    MUST(p != NULL);
    madvise(p, n, MADV_HUGEPAGE);
    return memset(p, 1, n);
}

/* ---- the log of small blobs ---- */

static void open_log(void)
{
    log_bytes = memory(LOG_BYTES);
    MUST((log_fd = open("data/log", O_CREAT | O_WRONLY | O_DIRECT, 0600)) >= 0);
    MUST(write(log_fd, log_bytes, LOG_BYTES) == LOG_BYTES && fsync(log_fd) == 0);
}

static void flush_log(void)
{
    size_t end = log_end, from = flushed[0] / BLOCK * BLOCK, n = (end + BLOCK - 1) / BLOCK * BLOCK - from;
    MUST(pwrite(log_fd, log_bytes + from, n, from) == (ssize_t)n && fdatasync(log_fd) == 0);
    flushed[0] = end;
}

static void *flusher(void *arg)
{
    for (;;) {
        sem_wait(&more);
        if (flushed[0] < log_end) {
            flush_log();
            MUST(eventfd_write(wake_fd, 1) == 0);
        }
    }
    return arg;
}

/* ---- the primary ---- */

static int tcp(const char *address, int port, bool listens)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port), .sin_addr = {inet_addr(address)}};
    int fd = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, "reno", 4);
    if (listens)
        MUST(bind(fd, (void *)&a, sizeof a) == 0 && listen(fd, FDS) == 0);
    while (!listens && connect(fd, (void *)&a, sizeof a) != 0)
        usleep(50000);
    return fd;
}

static void respond(int fd, int status, const char *headers, const char *body, size_t n)
{
    char text[SMALL + 256];
    size_t head = sprintf(text, "HTTP/1.1 %d OK\r\n%sContent-Length: %zu\r\n\r\n", status, headers, n);
    send(fd, text, body != NULL ? (char *)mempcpy(text + head, body, n) - text : (long)head, body != NULL ? 0 : MSG_MORE);
}

static void acknowledge(int fd)
{
    char headers[80];
    sprintf(headers, "X-Dfs-Submit: true\r\nX-Dfs-Fid: 1,%08x00000001\r\n", connections[fd].key);
    respond(fd, 201, headers, "{}", 2);
}

static unsigned key_of(const char *path)
{
    return path[1] == '1' ? (uint32_t)(strtoull(path + 3, NULL, 16) >> 32) : next_key++;
}

/* The body is the blob, or a form with one part. */
static void store(int fd, const char *path, const char *body, const char *end, bool is_form)
{
    static size_t large_end;
    const char *data = is_form ? (char *)memmem(body, end - body, "\r\n\r\n", 4) + 4 : body;
    size_t n = end - data - (is_form ? (char *)memchr(body, '\r', end - body) - body + 6 : 0);
    struct connection *c = &connections[fd];

    c->key = key_of(path);
    if (n > SMALL) { /* kept only for the reads that follow */
        blobs[c->key] = (struct blob){large_end, n};
        MUST(pwrite(large_fd, data, n, large_end) == (ssize_t)n);
        large_end += n;
        acknowledge(fd);
        return;
    }
    MUST(log_end + n <= LOG_BYTES);
    blobs[c->key] = (struct blob){log_end, n};
    memcpy(log_bytes + log_end, data, n);
    c->awaited = log_end += n;
    waiting[waiting_last++ % FDS] = fd;
}

static void answer(int fd, const char *path)
{
    char text[256];
    const char *count = strstr(path, "count=");

    if (strncmp(path, "/1,", 3) == 0) {
        struct blob b = blobs[key_of(path)];
        respond(fd, 200, "", b.n <= SMALL ? log_bytes + b.at : NULL, b.n);
        for (off_t at = b.at; b.n > SMALL && (size_t)at < b.at + b.n && sendfile(fd, large_fd, &at, b.at + b.n - at) > 0;)
            ;
    } else if (strncmp(path, "/dir/assign", 11) == 0) {
        int n = count != NULL ? atoi(count + 6) : 1;
        respond(fd, 200, "", text,
                sprintf(text, "{\"fid\":\"1,%08x00000001\",\"url\":\"%s:9333\",\"publicUrl\":\"%s:9333\",\"count\":%d}", next_key,
                        host, host, n));
        next_key += n;
    } else if (strncmp(path, "/dir/lookup?volumeId=1", 22) == 0) {
        respond(fd, 200, "", text, sprintf(text, "{\"locations\":[{\"url\":\"%s:9333\",\"publicUrl\":\"%s:9333\"}]}", host, host));
    } else {
        respond(fd, 404, "", text, sprintf(text, "{\"error\":\"unknown volume id 0\"}"));
    }
}

static void receive(int fd)
{
    struct connection *c = &connections[fd];
    ssize_t n = recv(fd, c->in + c->n, 2 * MIB - 1 - c->n, 0);

    if (n <= 0) {
        close(fd);
        return;
    }
    c->in[c->n += n] = '\0';
    char *body = strstr(c->in, "\r\n\r\n"), *length = strstr(c->in, "Content-Length: ");
    if (body == NULL || (length != NULL && body + 4 + atol(length + 16) > c->in + c->n))
        return;
    if (length != NULL && atol(length + 16) > 0)
        store(fd, strchr(c->in, '/'), body + 4, c->in + c->n, memmem(c->in, body - c->in, "multipart/", 10) != NULL);
    else
        answer(fd, strchr(c->in, '/'));
    if (memmem(c->in, body + 2 - c->in, "HTTP/1.0\r", 9) != NULL)
        close(fd);
    c->n = 0;
}

static void watch(int epoll_fd, int fd, int flags)
{
    MUST(fd >= 0 && fd < FDS && epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &(struct epoll_event){EPOLLIN | flags, {.fd = fd}}) == 0);
}

/* Each step reads what has arrived, sends the new part of the log to the peers, and acknowledges what all have flushed. */
static void serve(char **addresses)
{
    int epoll_fd = epoll_create1(0);
    struct epoll_event events[256];
    pthread_t thread;

    open_log();
    host = *addresses++;
    for (; *addresses != NULL; peer_count++)
        watch(epoll_fd, peers[peer_count] = tcp(*addresses++, 9334, false), 0);
    int listener = tcp(host, 9333, true);
    watch(epoll_fd, listener, 0);
    watch(epoll_fd, wake_fd = eventfd(0, 0), EPOLLET);
    large_fd = memfd_create("large", 0);
    sem_init(&more, 0, 0);
    pthread_create(&thread, NULL, flusher, NULL);
    for (size_t sent = 0;;) {
        for (int i = 0, n = epoll_wait(epoll_fd, events, 256, -1); i < n; i++) {
            int fd = events[i].data.fd, peer = peer_count > 0 && fd == peers[0] ? 1 : peer_count > 1 && fd == peers[1] ? 2 : 0;
            size_t ends[64];

            if (fd == listener) {
                watch(epoll_fd, fd = accept(listener, NULL, NULL), 0);
                connections[fd] = (struct connection){.in = connections[fd].in != NULL ? connections[fd].in : malloc(2 * MIB)};
            } else if (peer != 0) {
                ssize_t got = recv(fd, ends, sizeof ends, 0);
                MUST(got > 0 && got % sizeof *ends == 0);
                flushed[peer] = ends[got / sizeof *ends - 1];
            } else if (fd != wake_fd) {
                receive(fd);
            }
        }
        if (sent < log_end) {
            for (int i = 0; i < peer_count; i++)
                MUST(send(peers[i], log_bytes + sent, log_end - sent, 0) > 0);
            sent = log_end;
            sem_post(&more);
        }
        size_t durable = flushed[0];
        for (int i = 1; i <= peer_count; i++)
            durable = flushed[i] < durable ? flushed[i] : durable;
        while (waiting_first != waiting_last && connections[waiting[waiting_first % FDS]].awaited <= durable)
            acknowledge(waiting[waiting_first++ % FDS]);
    }
}

/* ---- a peer ---- */

static void copy(void)
{
    open_log();
    int fd = accept(tcp("0.0.0.0", 9334, true), NULL, NULL);
    for (ssize_t n; (n = recv(fd, log_bytes + log_end, LOG_BYTES - log_end, 0)) > 0;) {
        size_t end = log_end += n;
        flush_log();
        send(fd, &end, sizeof end, 0);
    }
}

/* ---- the disk alone ---- */

static atomic_long next_mib;
static long mibs;

static void *write_pieces(void *piece)
{
    for (long at; (at = next_mib++) < mibs;)
        MUST(pwrite(log_fd, piece, MIB, at * MIB) == MIB && (at % 16 != 15 || fdatasync(log_fd) == 0));
    return NULL;
}

static void disk(void)
{
    char *pieces = memory(8 * MIB);
    struct timespec from, to;
    pthread_t threads[8];

    char name[] = "data/large-XXXXXX";
    MUST((log_fd = mkostemp(name, O_DIRECT)) >= 0);
    MUST(fallocate(log_fd, 0, 0, mibs * MIB) == 0 && fsync(log_fd) == 0);
    clock_gettime(CLOCK_MONOTONIC, &from);
    for (int i = 0; i < 8; i++)
        pthread_create(&threads[i], NULL, write_pieces, pieces + i * MIB);
    for (int i = 0; i < 8; i++)
        pthread_join(threads[i], NULL);
    MUST(fdatasync(log_fd) == 0);
    clock_gettime(CLOCK_MONOTONIC, &to);
    printf("%f\n", (double)(to.tv_sec - from.tv_sec) + (double)(to.tv_nsec - from.tv_nsec) / 1e9);
}

int main(int argc, char **argv)
{
    if (argc > 2 && strcmp(argv[1], "serve") == 0)
        serve(argv + 2);
    else if (argc > 2 && (mibs = atol(argv[2])) > 0)
        disk();
    else
        copy();
}
