/* One line for each file that has methods. */
#include "volume/grpc/volume_grpc.h"

#include "volume/grpc/calls.h"
#include "volume/repair/peer_calls.h"
#include "volume/sets/sets_lifecycle.h"
#include "volume/undelete/trash_calls.h"

const struct rpc_method *const volume_grpc_tables[] = {
    trash_calls, copy_calls, delete_calls, file_calls,   record_calls, scrub_calls, server_calls,
    tail_calls,  sets_calls, peer_calls,   vacuum_calls, volume_calls, NULL,
};
