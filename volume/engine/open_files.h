/* Shares the process's limit on open files between its volumes and its clients.  Each volume keeps its files open.  Any thread. */
#ifndef DFS_VOLUME_ENGINE_OPEN_FILES_H
#define DFS_VOLUME_ENGINE_OPEN_FILES_H

#include <stdbool.h>
#include <stdint.h>

struct store;

struct open_files {
    uint64_t limit;       /* on the descriptors of the process */
    uint64_t volumes;     /* in all directories */
    uint64_t volumes_max; /* from this number on, no directory has a free slot */
    bool is_tight;        /* the volumes have half of the limit */
    bool is_critical;     /* they leave too few descriptors for clients */
    uint64_t advised;     /* a limit that leaves room for growth */
};

/* Does not block. */
struct open_files open_files_of(struct store *s);
/* Whether a start may open another volume and still serve requests.  It may block. */
bool open_files_admit_volume(struct store *s, const char *dir);
/* Whether the volume is unreadable because that has said no.  Does not block. */
bool open_files_kept_closed(struct store *s, uint32_t volume_id);

#endif
