/* Known bugs of joining and rotation that the tests inject, to show that their checker detects each one. */
#ifndef DFS_MASTER_MACHINES_MACHINE_BUGS_H
#define DFS_MASTER_MACHINES_MACHINE_BUGS_H

#include "needle/injected.h"

enum machine_bug_kind {
    MACHINE_BUG_TRUSTS_LATECOMERS, /* a machine that was not at the first contact gets the key without a token */
    MACHINE_BUG_TOKEN_LASTS,       /* a join does not use its token up */
    MACHINE_BUG_SKIPS_STAGING,     /* a rotation replaces the key in one step */
    MACHINE_BUG_DROPS_NEW_KEY,     /* the last step of a rotation keeps the previous key */
    MACHINE_BUG_FORGETS_ABSENT,    /* a machine that has missed a whole rotation gets no key */
};

#endif
