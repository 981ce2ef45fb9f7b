/* Retries a system call while signals interrupt it.  Unlike TEMP_FAILURE_RETRY, it keeps the type of the result. */
#ifndef DFS_NET_SYS_EINTR_H
#define DFS_NET_SYS_EINTR_H

#include <errno.h>

#define RETRY_EINTR(call)                        \
    ({                                           \
        __typeof__(call) result_;                \
        do                                       \
            result_ = (call);                    \
        while (result_ == -1 && errno == EINTR); \
        result_;                                 \
    })

#endif
