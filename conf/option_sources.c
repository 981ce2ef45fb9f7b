#include "conf/option_sources.h"

#include "conf/config.h"
#include "conf/environment.h"
#include "conf/host_options.h"
#include "conf/memory_defaults.h"
#include "net/sys/cgroup.h"
#include "net/sys/memory.h"

int option_sources_read(struct config *c, enum command_id cmd, int argc, char **argv, int *rest)
{
    c->common.options_file = environment_options_file(cmd);
    int rc = option_parse(c, cmd, argc, argv, rest);

    if (rc == 0)
        rc = environment_read(c, cmd);
    if (rc == 0)
        rc = host_options_split(c, cmd);
    if (rc == 0)
        c->master.is_garbage_threshold_set = config_origin(c, "garbageThreshold", IN(MASTER))->value != NULL;
    if (rc == 0 && command_is_daemon(cmd))
        rc = memory_defaults_apply(c, cmd, memory_total_bytes(""), cgroup_memory("").limit_bytes);
    return rc;
}
