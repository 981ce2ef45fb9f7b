/* Builds the driver's generic netlink messages, and reads its attributes in /sys. */
#include "cli/nbd/attach/device.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <linux/genetlink.h>
#include <linux/nbd-netlink.h>
#include <linux/nbd.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "gateway/nbd/disk_names.h"
#include "needle/check.h"
#include "net/sys/cgroup.h"
#include "net/sys/eintr.h"
#include "net/sys/log.h"

#define BACKEND_MAX       (DISK_NAME_BYTES_MAX + 32)
#define SECTOR_BYTES      512u
#define DEAD_CONNECTION_S 600u
#define SOCKET_BYTES      (512 << 10)
/* Has flags, trim and write zeroes.  It offers no flush, because every write is durable. */
#define SERVER_FLAGS      (1u << 0 | 1u << 5 | 1u << 6)
#define READ_ONLY_FLAGS   (1u << 0 | 1u << 1)

/* ---- netlink ---- */

struct message {
    struct nlmsghdr netlink;
    struct genlmsghdr generic;
    char attributes[4096];
};

static void begin(struct message *m, uint16_t family, uint8_t command)
{
    m->netlink =
        (struct nlmsghdr){.nlmsg_len = NLMSG_LENGTH(GENL_HDRLEN), .nlmsg_type = family, .nlmsg_flags = NLM_F_REQUEST | NLM_F_ACK};
    m->generic = (struct genlmsghdr){.cmd = command, .version = 1};
}

/* Without a value, the attribute is a nest, and the next `bytes` belong to it. */
static void put(struct message *m, uint16_t type, const void *value, size_t bytes)
{
    const struct nlattr header = {.nla_len = (uint16_t)(NLA_HDRLEN + bytes),
                                  .nla_type = value != NULL ? type : type | NLA_F_NESTED};
    size_t total = NLA_HDRLEN + (value != NULL ? NLA_ALIGN(bytes) : 0);
    char *at = m->attributes + m->netlink.nlmsg_len - NLMSG_LENGTH(GENL_HDRLEN);

    CHECK(m->netlink.nlmsg_len + total <= sizeof *m);
    memset(at, 0, total);
    memcpy(at, &header, sizeof header);
    if (value != NULL)
        memcpy(at + NLA_HDRLEN, value, bytes);
    m->netlink.nlmsg_len += (uint32_t)total;
}

static void put_u64(struct message *m, uint16_t type, uint64_t value)
{
    put(m, type, &value, sizeof value);
}

static void get(const struct message *m, size_t message_bytes, uint16_t type, void *value, size_t bytes)
{
    size_t end = message_bytes - NLMSG_LENGTH(GENL_HDRLEN);
    struct nlattr a;

    for (size_t at = 0; at + NLA_HDRLEN + bytes <= end; at += NLA_ALIGN((size_t)a.nla_len)) {
        memcpy(&a, m->attributes + at, sizeof a);
        if (a.nla_len < NLA_HDRLEN)
            return;
        if (a.nla_type == type && a.nla_len == NLA_HDRLEN + bytes)
            memcpy(value, m->attributes + at + NLA_HDRLEN, bytes);
    }
}

/* Sends the message, and overwrites it.  Copies one attribute of the response, if `bytes` is not 0. */
static int call(struct message *m, uint16_t type, void *value, size_t bytes)
{
    int fd = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC, NETLINK_GENERIC), error = 0;

    if (fd == -1)
        return errno;
    ssize_t got = RETRY_EINTR(send(fd, m, m->netlink.nlmsg_len, 0));
    while (got != -1 && (got = RETRY_EINTR(recv(fd, m, sizeof *m, 0))) >= (ssize_t)NLMSG_LENGTH(GENL_HDRLEN)) {
        if (m->netlink.nlmsg_type == NLMSG_ERROR) { /* also the acknowledgement */
            memcpy(&error, &m->generic, sizeof error);
            close(fd);
            return -error;
        }
        if (bytes != 0)
            get(m, (size_t)got, type, value, bytes);
    }
    error = got == -1 ? errno : EPROTO;
    close(fd);
    return error;
}

/* The question makes the kernel load the module. */
static int begin_command(struct message *m, uint8_t command)
{
    uint16_t family = 0;

    begin(m, GENL_ID_CTRL, CTRL_CMD_GETFAMILY);
    put(m, CTRL_ATTR_FAMILY_NAME, NBD_GENL_FAMILY_NAME, sizeof NBD_GENL_FAMILY_NAME);
    int error = call(m, CTRL_ATTR_FAMILY_ID, &family, sizeof family);
    begin(m, family, command);
    return error;
}

/* The kernel compares the backend before it changes a device. */
static int begin_for_device(struct message *m, uint8_t command, const struct device *d)
{
    char backend[BACKEND_MAX];
    int error = begin_command(m, command);

    snprintf(backend, sizeof backend, "dfs %s %016" PRIx64, d->disk, d->client_id);
    put(m, NBD_ATTR_BACKEND_IDENTIFIER, backend, strlen(backend) + 1);
    if (d->path[0] != '\0')
        put(m, NBD_ATTR_INDEX, &d->index, sizeof d->index);
    return error;
}

/* ---- the process ---- */

const char *device_check_kernel(void)
{
    struct utsname system;
    struct message m;
    char *rest;

    if (begin_command(&m, NBD_CMD_STATUS) != 0)
        return "the kernel has no NBD driver: run `modprobe nbd`, or use -socket";
    if (geteuid() != 0)
        return "only root can create a device: run the command as root, or use -socket";
    uname(&system);
    unsigned long major = strtoul(system.release, &rest, 10), minor = *rest == '.' ? strtoul(rest + 1, NULL, 10) : 0;
    if (major < 5 || (major == 5 && minor < 19))
        return "a device needs Linux 5.19 or later: upgrade the kernel, or use -socket";
    return NULL;
}

int device_mark_as_flusher(void)
{
    return prctl(PR_SET_IO_FLUSHER, 1, 0, 0, 0) == -1 ? errno : 0;
}

/* Only the pages that are used are locked, and not the whole stack of each thread. */
int device_lock_memory(void)
{
    return mlockall(MCL_CURRENT | MCL_FUTURE | MCL_ONFAULT) == -1 ? errno : 0;
}

/* ---- the device ---- */

static void set_index(struct device *d, uint32_t index)
{
    d->index = index;
    snprintf(d->path, sizeof d->path, "/dev/nbd%" PRIu32, index);
}

/* The id in the backend identifier, or 0 if that is not one of this disk. */
static uint64_t read_client_id(const char *path, const char *disk)
{
    char backend[BACKEND_MAX] = "", prefix[BACKEND_MAX];
    size_t n = (size_t)snprintf(prefix, sizeof prefix, "dfs %s ", disk);
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    if (fd == -1)
        return 0;
    bool has_text = read(fd, backend, sizeof backend - 1) > 0;
    close(fd);
    return has_text && strncmp(backend, prefix, n) == 0 ? strtoull(backend + n, NULL, 16) : 0;
}

bool device_find(struct device *d)
{
    glob_t found;

    d->path[0] = '\0';
    if (glob("/sys/block/nbd*/backend", 0, NULL, &found) != 0)
        return false;
    for (size_t i = 0; i < found.gl_pathc && d->path[0] == '\0'; i++) {
        uint64_t id = read_client_id(found.gl_pathv[i], d->disk);

        if (id != 0 && (d->client_id == 0 || id == d->client_id)) {
            d->client_id = id;
            set_index(d, (uint32_t)strtoul(found.gl_pathv[i] + strlen("/sys/block/nbd"), NULL, 10));
        }
    }
    globfree(&found);
    return d->path[0] != '\0';
}

static int write_attribute(const struct device *d, const char *name, const char *value)
{
    char path[64];

    snprintf(path, sizeof path, "/sys/block/nbd%" PRIu32 "/%s", d->index, name);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd == -1)
        return errno;
    int error = write(fd, value, strlen(value)) == -1 ? errno : 0;
    close(fd);
    return error;
}

/* Before Linux 6.14, a request whose send a signal interrupts is queued again, and a scheduler then gives it another tag than its
 * header has.  A change of the scheduler waits for the requests, so it comes while the device has no size, and thus none. */
static int finish_device(const struct device *d, uint64_t size_bytes)
{
    int error = write_attribute(d, "queue/scheduler", "none");

    if (error != 0)
        log_warning("signals may stall %s, because its I/O scheduler cannot be turned off: %s", d->path, strerror(error));
    return device_resize(d, size_bytes);
}

static int give_socket(struct device *d, uint64_t size_bytes, uint32_t fd)
{
    bool is_new = d->path[0] == '\0';
    uint32_t index = d->index;
    struct message m;
    int error = begin_for_device(&m, is_new ? NBD_CMD_CONNECT : NBD_CMD_RECONFIGURE, d);

    if (error != 0)
        return error;
    if (is_new) {
        put_u64(&m, NBD_ATTR_SIZE_BYTES, 0);
        put_u64(&m, NBD_ATTR_BLOCK_SIZE_BYTES, SECTOR_BYTES);
        put_u64(&m, NBD_ATTR_SERVER_FLAGS, d->read_only ? READ_ONLY_FLAGS : SERVER_FLAGS);
        put_u64(&m, NBD_ATTR_TIMEOUT, 0);
        put_u64(&m, NBD_ATTR_DEAD_CONN_TIMEOUT, DEAD_CONNECTION_S);
    }
    put(&m, NBD_ATTR_SOCKETS, NULL, 2 * (size_t)NLA_HDRLEN + sizeof fd);
    put(&m, NBD_SOCK_ITEM, NULL, NLA_HDRLEN + sizeof fd);
    put(&m, NBD_SOCK_FD, &fd, sizeof fd);
    if ((error = call(&m, NBD_ATTR_INDEX, &index, sizeof index)) != 0)
        return error;
    set_index(d, index);
    if (is_new)
        error = finish_device(d, size_bytes);
    /* The driver's own event comes before the backend identifier, which the udev rule needs. */
    (void)write_attribute(d, "uevent", "change");
    return error;
}

int device_connect(struct device *d, uint64_t size_bytes, int *fd)
{
    const int buffer_bytes = SOCKET_BYTES;
    int ends[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) == -1)
        return errno;
    for (int i = 0; i < 2; i++)
        (void)setsockopt(ends[i], SOL_SOCKET, SO_SNDBUFFORCE, &buffer_bytes, sizeof buffer_bytes);
    int error = fcntl(ends[0], F_SETFL, O_NONBLOCK) == -1 ? errno : give_socket(d, size_bytes, (uint32_t)ends[1]);
    close(ends[1]);
    if (error != 0)
        close(ends[0]);
    else
        *fd = ends[0];
    return error;
}

uint64_t device_size(const struct device *d)
{
    char directory[64];

    snprintf(directory, sizeof directory, "/sys/block/nbd%" PRIu32, d->index);
    return kernel_file_number(directory, "size", "", 0) * SECTOR_BYTES;
}

int device_resize(const struct device *d, uint64_t size_bytes)
{
    struct message m;
    int error = begin_for_device(&m, NBD_CMD_RECONFIGURE, d);

    put_u64(&m, NBD_ATTR_SIZE_BYTES, size_bytes);
    return error != 0 ? error : call(&m, 0, NULL, 0);
}

int device_check_unused(const struct device *d)
{
    int fd = open(d->path, O_RDONLY | O_EXCL | O_CLOEXEC);

    if (fd == -1)
        return errno;
    close(fd);
    return 0;
}

static int set_client_flags(const struct device *d, uint64_t flags)
{
    struct message m;
    int error = begin_for_device(&m, NBD_CMD_RECONFIGURE, d);

    put_u64(&m, NBD_ATTR_CLIENT_FLAGS, flags);
    return error != 0 ? error : call(&m, 0, NULL, 0);
}

/* The kernel shows nobody how often a device is open, but it can disconnect it at the last close. */
int device_remove_if_unused(const struct device *d)
{
    struct device now = *d;
    int error = device_find(&now) ? set_client_flags(d, NBD_CFLAG_DISCONNECT_ON_CLOSE) : 0;

    if (error != 0 || now.path[0] == '\0')
        return error;
    int fd = open(d->path, O_RDONLY | O_CLOEXEC);
    error = fd == -1 ? errno : EBUSY;
    if (fd != -1)
        close(fd);
    if (!device_find(&now))
        return 0;
    (void)set_client_flags(d, 0);
    return error;
}

/* The kernel does not compare the backend here, and the index may be another disk's by now. */
int device_disconnect(const struct device *d)
{
    struct device now = *d;
    struct message m;

    if (!device_find(&now))
        return 0;
    int error = begin_for_device(&m, NBD_CMD_DISCONNECT, &now);
    return error != 0 ? error : call(&m, 0, NULL, 0);
}
