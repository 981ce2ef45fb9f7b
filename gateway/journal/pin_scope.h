/* A pin whose name ends in "+N" has the scope N, and need keep only the needles that the journal's user retires in that scope.  A
 * pin covers a scope if it has that scope or none.  File systems use the ids of subvolumes.  gateway/DESIGN.md has the rules, and
 * tests/model/pin_scopes.c checks them.  Pure and for any thread, except journal_scoped_born(). */
#ifndef DFS_GATEWAY_JOURNAL_PIN_SCOPE_H
#define DFS_GATEWAY_JOURNAL_PIN_SCOPE_H

#include "gateway/journal/root.h"

#define PIN_SCOPE_MARK   '+'
/* These have no colon, so every release backs them up and restores them like snapshots. */
#define PIN_PREFIX_CLAIM "claim="
#define PIN_PREFIX_CLONE "clone="

#define SCOPE_SNAPSHOTS_MAX 256u
#define FS_USER_PINS_MAX    4000u /* the others are left for backups and checks */

/* The scope of a pin with that name, or 0. */
uint64_t pin_scope(const char *name);
/* The pin with that scope, which is not 0, whose name has `stem` before the mark; or NULL. */
const struct journal_pin *journal_pins_find_scoped(const struct journal_pins *pins, const char *stem, uint64_t scope);
/* Whether a pin named `copy` may be copied from `source`.  It must not cover more, because those needles may be gone. */
bool pin_may_copy(const char *source, const char *copy);

/* Whether the pin is a snapshot, and neither a claim nor a clone. */
bool pin_is_plain_snapshot(const char *name);
/* Counts the users' pins with that scope, or all of them if it is 0. */
struct fs_pin_counts journal_pins_count(const struct journal_pins *pins, uint64_t scope);
/* NULL if there is room for a further pin with that name.  Otherwise a constant clause that names the limit. */
const char *journal_pins_limit(const struct journal_pins *pins, enum journal_kind kind, const char *name);

/* The checkpoints of pins, in the order of their scopes.  The owner frees `v`. */
struct scope_index {
    struct scoped_checkpoint *v;
    uint32_t count;
};

/* Indexes the pins, and sets out->v also if there are none.  DFS_ENOMEM. */
int scope_index_build(const struct journal_pins *pins, struct scope_index *out);
/* The oldest checkpoint from `born` on that a pin covering the scope names, or UINT64_MAX. */
uint64_t scope_index_oldest(const struct scope_index *index, uint64_t scope, uint64_t born);

/* The `born` with which a record that is appended from now on retires a needle of that scope, so that pins of other scopes seldom
 * keep it.  Every pin covers the scope 0.  On the journal's loop. */
uint64_t journal_scoped_born(struct journal *j, uint64_t scope, uint64_t born);

#endif
