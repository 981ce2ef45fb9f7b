/* Known bugs of access control that the tests inject, to show that their checker detects each one. */
#ifndef DFS_NET_AUTH_GATE_BUGS_H
#define DFS_NET_AUTH_GATE_BUGS_H

#include "needle/injected.h"

enum gate_bug_kind {
    GATE_BUG_ADMITS_STRANGERS, /* a generated key guards no route and no method */
};

#endif
