/* Known bugs of the HTTP client that the tests inject, to show that their checker detects each one. */
#ifndef DFS_NET_HTTP_INJECTED_BUGS_H
#define DFS_NET_HTTP_INJECTED_BUGS_H

#include "needle/injected.h"

enum http_bug_kind {
    HTTP_BUG_IGNORES_PROGRESS, /* a call times out although its bytes still move */
};

#endif
