/* The virtual disks in a cluster's health report: their totals, and the first few of them.  Pure; any thread. */
#ifndef DFS_NET_HEALTH_VDISK_SUMMARY_H
#define DFS_NET_HEALTH_VDISK_SUMMARY_H

#include <stdint.h>

#include "net/cluster/journal_register.h"

#define VDISKS_LISTED_MAX 10u
#define VDISK_STATE_MAX (JOURNAL_WAIT_TEXT_MAX + 96u)

struct vdisk_status {
    char name[JOURNAL_NAME_MAX];
    char holder[ADDR_TEXT_MAX];   /* "" if the disk is released */
    bool lease_ended;             /* it has a holder, which no longer renews its lease */
    bool may_have_clients;        /* that holder was not known to be without clients; only the leader sets this */
    struct journal_report report; /* with the latest usage; a short wait is left out */
};

/* Zeroed, it is empty. */
struct vdisk_summary {
    uint32_t count, held, waiting, lease_ended; /* disks, and how many of them are in each state */
    struct journal_usage total;                 /* the stored and pinned bytes include those of removed disks */
    uint32_t listed;
    struct vdisk_status list[VDISKS_LISTED_MAX]; /* the longest wait first, then the ended leases, then by name */
};

/* Counts the disk, and lists it if it is among the first.  A disk without a name has been removed, and only its space counts. */
void vdisk_summary_add(struct vdisk_summary *s, const struct vdisk_status *disk);
/* "released", "held, 2 clients", "lease ended" or "waiting for 12 s: why".  Returns a static text or `out`. */
const char *vdisk_state(const struct vdisk_status *disk, char out[VDISK_STATE_MAX]);

#endif
