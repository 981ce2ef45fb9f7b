/* Hands the cluster's key and the settings to the gate, and warns of settings that look closed and are open.  Main thread. */
#ifndef DFS_CONF_SECURITY_GATE_SETUP_H
#define DFS_CONF_SECURITY_GATE_SETUP_H

#include "conf/config.h"
#include "conf/option.h"
#include "conf/security/security_settings.h"

/* At SIGHUP, before anything is taken: whether the key file is fine, and was there at the start.  Not 0: s->error says why. */
int gate_check_reload(struct security_settings *s);

/* After tls_setup().  Only servers and the operator's commands take the key.  again: at SIGHUP.
 * Not 0: s->error says why, and nothing has changed. */
int gate_setup(struct security_settings *s, const struct config *c, enum command_id cmd, bool again);

#endif
