/* What a write or delete that has come in has to do with the volume's set.  Loop thread. */
#ifndef DFS_VOLUME_REPLICA_REPLICA_ADMIT_H
#define DFS_VOLUME_REPLICA_REPLICA_ADMIT_H

#include "volume/http/handlers.h"
#include "volume/replica/replica_params.h"

/* For a generation that a sister has heard of first. */
#define REPLICA_SET_WAIT_MS 800u

/* Whether a client's write concerns this server alone: one copy, and no move under way.  If one begins before the writer has it, it
 * fails with DFS_EVERSION. */
bool replica_is_alone(struct data_path *s, uint32_t volume_id);

/* A replica write is let in when its time is credible, it is meant for this server, and this server is a member of the very
 * generation that it names.  0: it is.  DFS_EAGAIN: the server has yet to hear of that generation; go_on() is called if the write
 * is let in then.  Else, also later, the request is refused.
 *
 * One that names neither a generation nor a time comes from a client that sends its bytes to each copy itself, as SeaweedFS's
 * gateways can.  It knows of no member that fills, so a full member takes it as relayed. */
int replica_admit(struct http_req *r, uint32_t volume_id, struct replica_params *t, void (*go_on)(struct http_req *r));

#endif
