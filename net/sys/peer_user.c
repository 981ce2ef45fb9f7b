/* Looks up one socket with sock_diag(7), which needs no privilege. */
#include "net/sys/peer_user.h"

#include <grp.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pwd.h>
#include <string.h>
#include <unistd.h>

#include "needle/err.h"

#define PASSWD_ENTRY_BYTES 4096u
#define GROUPS_MAX         1024

static void put_end(const struct sockaddr_storage *end, __be32 address[4], __be16 *port)
{
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)end;
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)end;

    if (end->ss_family == AF_INET) {
        address[0] = v4->sin_addr.s_addr;
        *port = v4->sin_port;
    } else {
        memcpy(address, &v6->sin6_addr, sizeof v6->sin6_addr);
        *port = v6->sin6_port;
    }
}

int peer_user_find(const struct sockaddr_storage *own, const struct sockaddr_storage *peer, uid_t *out)
{
    struct {
        struct nlmsghdr header;
        struct inet_diag_req_v2 body;
    } request = {
        .header = {.nlmsg_len = sizeof request, .nlmsg_type = SOCK_DIAG_BY_FAMILY, .nlmsg_flags = NLM_F_REQUEST},
        .body = {.sdiag_family = (uint8_t)peer->ss_family,
                 .sdiag_protocol = IPPROTO_TCP,
                 .id.idiag_cookie = {INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE}},
    };
    struct {
        struct nlmsghdr header;
        struct inet_diag_msg body;
    } response = {0};
    int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);

    if (fd == -1)
        return DFS_ENOTFOUND;
    put_end(peer, request.body.id.idiag_src, &request.body.id.idiag_sport);
    put_end(own, request.body.id.idiag_dst, &request.body.id.idiag_dport);
    /* The kernel queues its response before send() returns. */
    bool is_found = send(fd, &request, sizeof request, 0) != -1 && recv(fd, &response, sizeof response, 0) == sizeof response &&
                    response.header.nlmsg_type == SOCK_DIAG_BY_FAMILY;

    close(fd);
    /* A socket that was closed has no inode, and appears as root's.  Once it is gone, a listener at its port is found instead. */
    if (!is_found || response.body.idiag_inode == 0 || response.body.idiag_state == TCP_LISTEN)
        return DFS_ENOTFOUND;
    *out = response.body.idiag_uid;
    return 0;
}

bool peer_user_is_trusted(uid_t user)
{
    char buffer[PASSWD_ENTRY_BYTES];
    struct passwd entry, *found = NULL;
    gid_t groups[GROUPS_MAX];
    int count = GROUPS_MAX;

    if (user == 0 || user == geteuid())
        return true;
    if (getpwuid_r(user, &entry, buffer, sizeof buffer, &found) != 0 || found == NULL ||
        getgrouplist(found->pw_name, found->pw_gid, groups, &count) == -1)
        return false;
    for (int i = 0; i < count; i++)
        if (groups[i] == getegid())
            return true;
    return false;
}
