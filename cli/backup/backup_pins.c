/* Names a backup's pins, and turns a pinned root into what the backup saves. */
#include "cli/backup/backup_pins.h"

#include <stdlib.h>

#include "cli/admin/tool_run.h"
#include "gateway/tools/journal/needles.h"
#include "needle/array.h"
#include "needle/err.h"

#define READ_TRIES         5u
#define EARLIER_PINS_MAX   8u         /* each keeps space in the cluster; the oldest ones stay */
#define PARTITION_RUNS_MAX (4u << 20) /* dead runs of all partitions together; they fill less than half of the file */

const char *backup_pin_owner(const struct journal_pin *pin)
{
    size_t prefix = strlen(BACKUP_PIN_PREFIX);

    return strncmp(pin->name, BACKUP_PIN_PREFIX, prefix) == 0 && strlen(pin->name) > prefix + BACKUP_ID_CHARS ? pin->name + prefix
                                                                                                              : NULL;
}

bool backup_pin_belongs_to(const struct journal_pin *pin, const char *id)
{
    return backup_pin_owner(pin) != NULL && strncmp(backup_pin_owner(pin), id, BACKUP_ID_CHARS) == 0;
}

struct journal_pin *backup_pin_of_state(const struct journal_root *root)
{
    for (uint32_t i = root->pins.count; i-- > 0;)
        if (backup_pin_owner(&root->pins.v[i]) != NULL)
            return &root->pins.v[i];
    return NULL;
}

bool backup_pins_have_earlier(const struct journal_root *root)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < root->pins.count; i++)
        count += backup_pin_owner(&root->pins.v[i]) != NULL;
    return count > 1;
}

/* It goes before the run's own pin, which must stay the backup's last. */
static int insert_pin(struct journal_root *root, const struct journal_pin *pin)
{
    struct journal_pins *pins = &root->pins;
    struct journal_pin *grown = reallocarray(pins->v, pins->count + 1u, sizeof *grown);
    uint32_t at = 0;

    if (grown == NULL)
        return DFS_ENOMEM;
    pins->v = grown;
    while (at < pins->count && pins->v[at].checkpoint < pin->checkpoint)
        at++;
    ARRAY_INSERT(pins->v, pins->count, at, *pin);
    return 0;
}

int backup_pins_inherit(struct journal_root *root, const struct journal_root *previous, bool takes_state,
                        const struct journal_pins *in_cluster)
{
    const struct journal_pin *state = backup_pin_of_state(previous);
    uint32_t count = 0;
    int rc = 0;

    for (uint32_t i = 0; i < previous->pins.count && count < EARLIER_PINS_MAX && rc == 0; i++) {
        const struct journal_pin *pin = &previous->pins.v[i];

        if (backup_pin_owner(pin) == NULL || (pin == state && !takes_state) || pin->checkpoint >= root->checkpoint ||
            journal_pins_find(in_cluster, pin->name) == NULL)
            continue;
        rc = insert_pin(root, pin);
        count++;
    }
    return rc;
}

uint64_t backup_pin_state_s(const struct journal_pin *pin)
{
    return max_u64(pin->created_s, pin->tag & ~BACKUP_TAG_OLD_ACCESS);
}

void backup_pins_mark_earlier(struct saved_journals *s)
{
    struct journal_pin *pin;
    uint64_t newest_s = 0;

    for (uint32_t i = 0; i < s->count; i++)
        if ((pin = backup_pin_of_state(&s->roots[i])) != NULL)
            newest_s = max_u64(newest_s, backup_pin_state_s(pin));
    for (uint32_t i = 0; i < s->count; i++)
        if ((pin = backup_pin_of_state(&s->roots[i])) != NULL && pin->tag == 0)
            pin->tag = newest_s;
}

/* The holder may replace the dead lists meanwhile.  A list that is missing from an unchanged root
 * is lost, which only leaves garbage behind. */
int backup_pin_read_root(struct journal_admin *a, uint64_t id, struct root_read *read)
{
    uint64_t version = UINT64_MAX;

    for (unsigned i = 0; i < READ_TRIES; i++) {
        root_read_release(read);
        *read = (struct root_read){.id = id};
        int rc = journal_admin_read(a, read);
        if (rc != 0)
            return rc;
        rc = root_load_dead_lists(a, &read->root);
        if (rc != DFS_ENOTFOUND || read->reg.version == version)
            return rc == DFS_ENOTFOUND ? 0 : rc;
        version = read->reg.version;
    }
    return journal_admin_fail(a, DFS_EBUSY, "its root changes faster than it can be read");
}

int backup_pin_trim_root(struct journal_admin *a, struct journal_root *root, const char *name, uint32_t *partition_runs)
{
    for (uint32_t i = root->pins.count; i-- > 0;)
        if (backup_pin_owner(&root->pins.v[i]) != NULL && (root->is_removed || strcmp(root->pins.v[i].name, name) != 0))
            root_drop_pin(root, i);
    const struct journal_pin *pin = journal_pins_find(&root->pins, name);
    if (pin == NULL && !root->is_removed)
        return journal_admin_fail(a, DFS_ESTALE, "its pin is missing");
    for (uint32_t i = 0; pin != NULL && i < root->pins.count; i++) /* the root lacks the runs that a rollback has revived */
        if (journal_pin_is_undo(root->pins.v[i].name) && root->pins.v[i].checkpoint >= pin->checkpoint && !root->is_removed)
            return journal_admin_fail(a, DFS_ESTALE, "it was rolled back just now");
    root_roll_back(root, pin);
    if (journal_kind_is_map(root->kind)) { /* each deleted needle may be a run; the service's check finds those that are left out */
        root->dead.count = (uint32_t)min_u64(root->dead.count, PARTITION_RUNS_MAX - *partition_runs);
        *partition_runs += root->dead.count;
    }
    return 0;
}

/* A restore leaves such a clone out, because nothing would keep the blocks that it inherits. */
int backup_report_orphans(const struct saved_journals *s)
{
    int status = 0;

    for (const struct journal_root *root = s->roots; root < s->roots + s->count; root++)
        if (!root->is_removed && saved_journals_lack_parent(s, root))
            status = tool_complain("backup",
                                   "disk '%s' cannot be restored without the disk that it was cloned from. If that disk is lost, "
                                   "copy '%s' to a new disk with nbdcopy, and remove it",
                                   root->name, root->name);
    return status;
}
