/* Finds and reads the security settings, and passes them to the modules that use them.  Variables override the [security]
 * section of dfs.ini, which overrides security.toml.  Main thread. */
#ifndef DFS_CONF_SECURITY_H
#define DFS_CONF_SECURITY_H

#include "conf/config.h"
#include "conf/option.h"
#include "conf/security/security_settings.h"

/* After config_finish(), before the command runs; does nothing for a command without -security.  A tool's warnings go to standard
 * error.  0, or -1 after one line there. */
int security_start(struct config *c, enum command_id cmd);

/* After security_start(): the settings decide on TLS, and whoever writes https:// must not get plain text.  0, or -1 after one
 * line on standard error. */
int security_check_https(const struct config *c, enum command_id cmd);

/* For a daemon, once its log is open: which security file is used, which are ignored, and the warnings. */
void security_log(void);

/* After security_start(): whether a reload, or the renewal of a certificate, needs the present working directory. */
bool security_path_is_relative(void);

/* After security_start(): see security_settings_show().  Also prints what security_log() would log. */
void security_show(const struct config *c, setting_show_fn *show);

/* Reloads all settings.  If they are invalid or would disable tokens, that is logged and the keys stay unchanged.  c has the
 * options of the start, and `current` those of the last reload, from which -whiteList is taken. */
void security_reload(const struct config *c, const struct config *current);
/* Makes the checks of security_reload(), and changes nothing.  `why` becomes the reason for a rejection, or "". */
void security_check_reload(const struct config *c, const struct config *current, char *why, size_t cap);
/* Call it every few seconds in a daemon.  If its security file has changed, it finds out whether a start could still read that. */
void security_check_start(const struct config *c);
/* Checks a reloaded -whiteList.  Returns 0, or -1 after reporting the error. */
int security_check_allowlist(const char *text, const char *where);

#endif
