/* The links between the sites of regions.py.  It needs root, but no netem in the kernel.
 *
 * usage: wan SITES MBIT_PER_S QUEUE_MS
 *
 * It creates the TUN devices wan0, wan1, ..., one for each site, and routes an IPv4 packet for x.x.N.x to wanN.  Each direction
 * between two sites is a link with a delay, a rate and a tail-drop queue.  Each line of the standard input sets the round-trip time
 * of all links in milliseconds, and the response is a line with the bytes that they have carried.  The program ends with its input.
 */
#include <err.h>
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <linux/virtio_net.h>
#include <math.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/queue.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define SITES_MAX        8
#define PREFIX_BYTES     sizeof(struct virtio_net_hdr) /* precedes each packet, and describes its segments */
#define PACKET_BYTES_MAX 65536
#define IP_HEADER_BYTES  20
#define IP_SITE_OFFSET   18 /* the third byte of the destination */
#define READS_PER_TURN   64
#define IDLE_S           0.5

struct packet {
    STAILQ_ENTRY(packet) entry;
    double due_s;
    size_t size;
    unsigned char bytes[];
};

struct link {
    double busy_until_s;
    STAILQ_HEAD(, packet) packets;
};

static int sites;
static double delay_s, bytes_per_s, queue_s;
static unsigned long long carried_bytes;
static struct pollfd fds[SITES_MAX + 1]; /* the devices, and then the standard input */
static struct link links[SITES_MAX][SITES_MAX];

static double now_s(void)
{
    struct timespec t;

    clock_gettime(CLOCK_MONOTONIC, &t);
    return (double)t.tv_sec + (double)t.tv_nsec / 1e9;
}

static void enqueue(struct link *l, const unsigned char *bytes, size_t size)
{
    double arrived_s = now_s();
    double start_s = fmax(l->busy_until_s, arrived_s);

    if (start_s - arrived_s > queue_s)
        return;
    struct packet *p = malloc(sizeof *p + size);
    if (p == NULL)
        err(1, "cannot queue a packet");
    l->busy_until_s = start_s + (double)(size - PREFIX_BYTES) / bytes_per_s;
    p->due_s = l->busy_until_s + delay_s;
    p->size = size;
    memcpy(p->bytes, bytes, size);
    STAILQ_INSERT_TAIL(&l->packets, p, entry);
}

static void receive(int from)
{
    static unsigned char bytes[PREFIX_BYTES + PACKET_BYTES_MAX];
    const unsigned char *ip = bytes + PREFIX_BYTES;

    for (int i = 0; i < READS_PER_TURN; i++) {
        ssize_t size = read(fds[from].fd, bytes, sizeof bytes);

        if (size < (ssize_t)PREFIX_BYTES + IP_HEADER_BYTES)
            return;
        if (ip[0] >> 4 == 4 && ip[IP_SITE_OFFSET] < sites)
            enqueue(&links[from][ip[IP_SITE_OFFSET]], bytes, (size_t)size);
    }
}

/* Delivers the packets that are due, and returns when the next one is. */
static double deliver(struct link *l, int fd, double time_s)
{
    while (!STAILQ_EMPTY(&l->packets)) {
        struct packet *p = STAILQ_FIRST(&l->packets);

        if (p->due_s > time_s)
            return p->due_s;
        STAILQ_REMOVE_HEAD(&l->packets, entry);
        if (write(fd, p->bytes, p->size) != -1)
            carried_bytes += p->size - PREFIX_BYTES;
        free(p);
    }
    return INFINITY;
}

/* Returns how long the program may sleep. */
static struct timespec deliver_all(void)
{
    double time_s = now_s();
    double next_s = time_s + IDLE_S;

    for (int from = 0; from < sites; from++)
        for (int to = 0; to < sites; to++)
            next_s = fmin(next_s, deliver(&links[from][to], fds[to].fd, time_s));
    return (struct timespec){.tv_nsec = (long)(fmax(next_s - now_s(), 0) * 1e9)};
}

/* With segmentation offload a packet has up to 64 KiB, which leaves the cores to the servers. */
static void add_site(int site)
{
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR};
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);

    snprintf(request.ifr_name, IFNAMSIZ, "wan%d", site);
    if (fd == -1 || ioctl(fd, TUNSETIFF, &request) == -1 || ioctl(fd, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4) == -1)
        err(1, "cannot create %s", request.ifr_name);
    fds[site] = (struct pollfd){.fd = fd, .events = POLLIN};
    for (int to = 0; to < sites; to++)
        STAILQ_INIT(&links[site][to].packets);
}

static void run_command(void)
{
    char line[64];

    if (fgets(line, sizeof line, stdin) == NULL)
        exit(0);
    delay_s = strtod(line, NULL) / 2e3;
    printf("%llu\n", carried_bytes);
    fflush(stdout);
}

int main(int argc, char **argv)
{
    if (argc == 4) {
        sites = (int)strtol(argv[1], NULL, 10);
        bytes_per_s = strtod(argv[2], NULL) * 1e6 / 8;
        queue_s = strtod(argv[3], NULL) / 1e3;
    }
    if (sites < 1 || sites > SITES_MAX || bytes_per_s <= 0)
        errx(2, "usage: wan SITES MBIT_PER_S QUEUE_MS");
    for (int i = 0; i < sites; i++)
        add_site(i);
    fds[sites] = (struct pollfd){.fd = STDIN_FILENO, .events = POLLIN};
    setvbuf(stdin, NULL, _IONBF, 0);
    setpriority(PRIO_PROCESS, 0, -10); /* so that busy servers do not lengthen the delay */
    for (;;) {
        struct timespec pause = deliver_all();

        if (ppoll(fds, (nfds_t)sites + 1, &pause, NULL) <= 0)
            continue;
        for (int i = 0; i < sites; i++)
            if (fds[i].revents & POLLIN)
                receive(i);
        if (fds[sites].revents != 0)
            run_command();
    }
}
