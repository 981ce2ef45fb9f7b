/* Passes the cluster key and settings to the gate, and warns about settings that only appear to restrict access.  Main thread. */
#ifndef DFS_CONF_SECURITY_GATE_SETUP_H
#define DFS_CONF_SECURITY_GATE_SETUP_H

#include "conf/config.h"
#include "conf/option.h"
#include "conf/security/security_settings.h"

/* At SIGHUP, before anything is applied: checks that the key file is valid and was there at startup.  Failure sets s->error. */
int gate_check_reload(struct security_settings *s);

/* Call after tls_setup().  Only servers and administration commands load the key.  again: this is a reload.  On failure,
 * s->error has the reason and nothing has changed. */
int gate_setup(struct security_settings *s, const struct config *c, enum command_id cmd, bool again);

#endif
