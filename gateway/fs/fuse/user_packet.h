/* How a command sends a UserRequest of net/pb/fs.proto to the process of a mount, and fetches its Result.  It uses a directory of
 * the mount, so the kernel names the caller, also in a container.  The two sides may be of different releases.
 *
 * A request that only reads is a packet in the ioctl.  One that changes files is a packet as the value of the xattr, which the
 * kernel rejects on a read-only mount, bind mounts included.  Either way the mount keeps the result under the packet's ticket.  The
 * command fetches it in pieces, by ioctls whose packets have no data.  ENOMSG: newer results have displaced it.  Larger pieces are
 * the values of the xattrs USER_RESULT_FORMAT, which a mount of release 0.8.0 does not have.
 *
 * overlayfs passes the xattrs of any user on as those of the user who has mounted it, but it passes no ioctl.  So the mount accepts
 * a packet in the xattr only if the same user has announced its ticket: by an ioctl without data, whose offset is
 * USER_PACKET_ANNOUNCES.  Otherwise it fails with ENOMSG. */
#ifndef DFS_GATEWAY_FS_FUSE_USER_PACKET_H
#define DFS_GATEWAY_FS_FUSE_USER_PACKET_H

#include <linux/ioctl.h>
#include <stdint.h>

struct user_packet {
    uint64_t ticket;      /* random */
    uint32_t offset;      /* in the result */
    uint32_t length;      /* of `data` */
    uint32_t total_bytes; /* of the result */
    uint32_t unused;
    char data[8160]; /* on some architectures, an ioctl has less than 8 KiB */
};

#define USER_PACKET_ANNOUNCES UINT32_MAX

#define USER_REQUEST_IOCTL _IOWR(0xdf, 1, struct user_packet)
#define USER_REQUEST_XATTR "system.dfs.request"
#define USER_RESULT_PREFIX "system.dfs.result."
#define USER_RESULT_FORMAT USER_RESULT_PREFIX "%llx.%x" /* the ticket and the offset */

#endif
