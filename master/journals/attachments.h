/* The leader's part in the attachments of disks: it applies the rules (net/cluster/attachment.h) to a call, explains rejections,
 * and reserves a disk for the gateway that is attached.  A function that fails leaves a line in the call's response.  Runs on the
 * master's loop. */
#ifndef DFS_MASTER_JOURNALS_ATTACHMENTS_H
#define DFS_MASTER_JOURNALS_ATTACHMENTS_H

#include "master/journals/calls.h"
#include "master/journals/lease.h"

/* Whether a REGISTER_TAKE or REGISTER_ATTACH has an event of its kind, and the gateway that this needs. */
bool attachments_request_is_valid(const struct journal_message *request);

/* Sets *next to the attachment that the call's TAKE stores, if it changes any.  DFS_EDENIED.  DFS_EBUSY: the disk is reserved. */
int attachments_check_take(struct journal_call *call, const struct journal_register *reg, struct lease *lease,
                           struct attachment *next);
/* Remembers if a REGISTER_GET, REGISTER_TAKE or REGISTER_RENEW shows that a named client is alive, or that the source of a
 * migration has clients. */
void attachments_note_clients(struct journal_call *call, const struct journal_register *reg);
/* Sets *change to the register of the next entry that a REGISTER_ATTACH needs.  An admission first lifts the fences that other
 * disks have for the same name, one in each call.  DFS_EDENIED, DFS_EBUSY, DFS_ESTALE, DFS_EINVAL. */
int attachments_next_change(struct journal_call *call, const struct journal_register *reg, struct journal_register *change);
/* Whether that entry has taken effect, and was the last. */
bool attachments_show_effect(const struct journal_call *call, const struct journal_register *reg);

/* Carries out a REGISTER_ANNOUNCE. */
void attachments_announce(struct journal_call *call);
/* The call gives up the lease.  A gateway that stays attached is probably being restarted.  reg may be NULL. */
void attachments_note_release(struct journal_call *call, const struct journal_register *reg);

#endif
