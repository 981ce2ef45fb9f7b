/* Decides how much space a journal's cleaner may spend on needles that pins keep; see SPACE.md.  Such a copy takes space now, and
 * returns it with a gain when the last of those pins has gone.  All state is in memory, and only steers.  Pure; one thread at a
 * time. */
#ifndef DFS_NET_CLUSTER_PIN_BUDGET_H
#define DFS_NET_CLUSTER_PIN_BUDGET_H

#include "net/cluster/space_policy.h"

/* A full store must have freed nothing for this long before a cleaner borrows from its reserve. */
#define PIN_BUDGET_SETTLE_MS 4000u
/* The masters' figures include a copy after at most this time. */
#define PIN_BUDGET_LAG_MS    10000u

/* What the removals of other pins suggest about a pin. */
enum pin_outlook {
    PIN_UNKNOWN,
    PIN_ROTATING, /* an older one has gone, so its turn will come */
    PIN_STAYING,  /* it has outlived a newer one */
};

struct budget_pin {
    uint64_t checkpoint;
    uint32_t name_hash;
    uint64_t series;    /* equal for the snapshots of one disk, file system or subvolume; 0 for other pins */
    uint64_t created_s; /* Unix time */

    /* private */
    uint64_t peak_room_bytes; /* since it was set */
    enum pin_outlook outlook;
    bool follows_loan; /* it was set while the cleaner had a loan */
};

/* What the holder of the journal knows at one moment. */
struct space_sample {
    struct space_state space;
    uint64_t unusable_bytes; /* the part of the room that clients cannot write */
    uint64_t lendable_bytes; /* the part of the reserve that is free, and that cleaners may borrow */
    uint64_t pinned_bytes;   /* that only the pins of this journal keep */
    uint64_t now_ms, wall_s;
};

/* A reported figure, less the copies that it may not include yet. */
struct space_estimate {
    uint64_t bytes, until_ms;
};

/* Zeroed, it has seen nothing. */
struct pin_budget {
    struct pin_terms terms; /* the result; every function below updates it */

    /* private */
    struct budget_pin *pins;
    uint32_t count;
    struct space_sample sample;
    bool is_started, has_had_pins;
    /* Whether a snapshot, or another pin, has gone.  A holder that finds pins at its start assumes both. */
    bool has_snapshot_gone, has_other_pin_gone;
    bool are_pins_renewed; /* a new pin has followed an earlier one */
    struct space_estimate room, lendable;
    uint64_t copied_under;         /* the checkpoint of the pin that was the newest at the last copy */
    uint64_t settles_ms;           /* from then on, a store that is still full will not recover without a loan */
    uint64_t least_lendable_bytes; /* since that time was set */
    bool has_loan;
    uint64_t loan_left_bytes;
};

/* Frees the pins, and zeroes the budget. */
void pin_budget_release(struct pin_budget *b);
/* Call it about once a second, and when the store has become full.  It takes time in proportion to the pins. */
void pin_budget_observe(struct pin_budget *b, const struct space_sample *sample);
/* Takes *pins, which is from calloc() or NULL, and has the order of the journal's pins.  The first call names those
 * that the holder has found, and follows the first sample. */
void pin_budget_set_pins(struct pin_budget *b, struct budget_pin **pins, uint32_t count);
/* Notes a copy of so many bytes under terms with is_advance.  own_bytes: what the disk or file system stores. */
void pin_budget_spend(struct pin_budget *b, uint64_t bytes, uint64_t own_bytes);
/* For a holder that does not stay long enough to see it: the store has been full since that Unix time. */
void pin_budget_assume_full(struct pin_budget *b, uint64_t since_s);

#endif
