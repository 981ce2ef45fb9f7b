/* The name under which commands read and write the message of net/pb/object_info.proto. */
#ifndef DFS_GATEWAY_FS_BASE_INFO_XATTR_H
#define DFS_GATEWAY_FS_BASE_INFO_XATTR_H

#include "needle/bytes.h"
#include "net/pb/object_info.pb-c.h"

/* With its NUL, it is the name of no real xattr. */
#define FS_INFO_XATTR BYTES_LIT("dfs\0stamp")

#define FS_INFO_BYTES_MAX (32u << 10) /* more than any object info has */
#define FS_INFO_PARTS_MAX 128u        /* summaries of one call */

#endif
