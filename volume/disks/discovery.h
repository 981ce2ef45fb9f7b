/* Finds the directories that a daemon's options name, by what they are and not only by their paths: see DESIGN.md, "The start".
 * It runs before anything is opened, and writes nothing.  Everything here blocks.  The result is constant after discovery_run(), so
 * any thread may read it, except that the main thread sets the `path` of a master or a gateway whose directory returns. */
#ifndef DFS_VOLUME_DISKS_DISCOVERY_H
#define DFS_VOLUME_DISKS_DISCOVERY_H

#include <errno.h>
#include <stdatomic.h>

#include "volume/base/options.h"
#include "volume/disks/dir_probe.h"

#define DISCOVERY_DIRS_MAX (STORE_LOCATIONS_MAX + 1 + VOLUME_STATE_DIRS)

enum dir_role { ROLE_OF_DATA, ROLE_OF_JOURNAL, ROLE_OF_INDEXES, ROLE_OF_MASTER, ROLE_OF_GATEWAY };

/* One directory of the options. */
struct wanted_dir {
    enum dir_role role;
    const char *listed; /* as in the options */
    const char *marker; /* the file by which the directory of a master or a gateway is recognized */
    bool is_default;    /* no option names it: it is the master's, and `listed` is the first data directory */

    /* the result */
    char path[PATH_MAX];           /* where it is, or is expected */
    char why_missing[DIR_WHY_MAX]; /* "" unless the path must not be used; a clause without a full stop */
    atomic_bool has_returned;      /* a master or a gateway has started late, so why_missing no longer holds */
    bool is_in_data_dir;           /* it holds state, and moves with a data directory */
    bool is_forgotten;             /* `listed` has become the -master.dir of the previous start, which the options now lack */
    bool is_emptied;               /* it held volumes at the previous start, and begins as a new directory */
    bool has_record;
    struct dir_record record; /* the one to be stored, except for the uuid of a new directory */

    const struct wanted_dir *foreign_to; /* the first marked data directory, if that is of another cluster; else NULL */

    /* private */
    struct dir_record options; /* only its type and limits */
    struct dir_probe *probe;   /* of the listed path */
    struct dir_probe *found;   /* of `path`: the probe of one wanted_dir, or `elsewhere` */
    struct dir_probe *elsewhere;
    bool is_claimed; /* some wanted_dir has the listed path as its `path` */
};

struct discovery {
    /* The first so many are volume_options.dirs, in that order. */
    struct wanted_dir dirs[DISCOVERY_DIRS_MAX];
    uint32_t count;
    bool is_guarded;                 /* the daemon could do without one disk, so none may keep it waiting */
    bool has_moves;                  /* a directory is not where its record says */
    bool needs_indexes;              /* -dir.idx is missing, and may have the index of a volume */
    uint64_t version;                /* the highest of all lists */
    char state_uuid[STORE_UUID_MAX]; /* of the data directory that held the master's state; "" if that is unknown */
};

/* Returns NULL if there is no memory. */
struct discovery *discovery_new(void);
/* Both add a directory, and borrow the strings until discovery_free().  Those of the volume server must come first. */
struct wanted_dir *discovery_add_volumes(struct discovery *d, const struct dir_spec *spec);
struct wanted_dir *discovery_add(struct discovery *d, enum dir_role role, const char *listed, const char *marker);
/* Sets the result of each directory.  `hanging` is a listed path that is not to be touched, or NULL.  DFS_ENOMEM. */
int discovery_run(struct discovery *d, const char *hanging);
/* Finds the latest list that this daemon has stored.  Returns whether there is one.  It is valid until discovery_free(). */
bool discovery_last_list(const struct discovery *d, struct dir_list *out);
/* The data or journal directory that the options name by that path, in the form of dir_record.listed; or NULL. */
const struct wanted_dir *discovery_find_listed(const struct discovery *d, const char *listed);
/* NULL is allowed. */
void discovery_free(struct discovery *d);

static inline bool wanted_dir_holds_volumes(const struct wanted_dir *w)
{
    return w->role == ROLE_OF_DATA || w->role == ROLE_OF_JOURNAL;
}

static inline bool wanted_dir_is_missing(const struct wanted_dir *w)
{
    return w->why_missing[0] != '\0' && !atomic_load(&w->has_returned);
}

/* It is neither missing nor on a disk that hangs. */
static inline bool wanted_dir_can_be_read(const struct wanted_dir *w)
{
    return w->found->error != ETIMEDOUT && !wanted_dir_is_missing(w);
}

/* Checks a data directory that is to be taken into use after the start.  DFS_ENOTFOUND: it does not exist, cannot be read, or lies
 * below the empty mount point of a disk.  DFS_ENOMEM.  Both set `why` to a clause.  d may be NULL. */
int discovery_check_path(const struct discovery *d, const char *path, char why[DIR_WHY_MAX]);
/* The same, but only for the mount point. */
int discovery_check_mount(const struct discovery *d, const char *path, char why[DIR_WHY_MAX]);

#endif
