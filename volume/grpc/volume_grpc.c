/* One line for each file that has methods. */
#include "volume/grpc/volume_grpc.h"

#include "volume/grpc/calls.h"
#include "volume/sets/sets_life.h"
#include "volume/mend/sister_calls.h"

const struct rpc_method *const volume_grpc_tables[] = {
    needle_calls,
    server_calls,
    sets_calls,
    sister_calls,
    vacuum_calls,
    volume_calls,
    NULL,
};
