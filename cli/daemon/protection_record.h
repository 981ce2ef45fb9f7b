/* Each directory of a master or a volume server records the keys, the TLS and the allowlist that have protected it, so that a lost
 * option or a damaged security file cannot open it.  That of a gateway that runs by itself records a generated key.  The file has
 * the name of a setting on each line.  Blocks on the disk; main thread. */
#ifndef DFS_CLI_DAEMON_PROTECTION_RECORD_H
#define DFS_CLI_DAEMON_PROTECTION_RECORD_H

#include "conf/config.h"
#include "conf/option.h"

#define PROTECTION_WHY_MAX 1024u

/* A value that changes with the protections that are enforced. */
unsigned protection_in_effect(void);
/* Whether there is any key or TLS, even an optional one. */
bool protection_is_configured(void);
/* `part` is CMD_MASTER, CMD_VOLUME or a gateway.  Returns true, with cause and remedy, if the present settings lack a recorded
 * protection, and -acceptWeakerSecurity is not set.  has_key_file: a start would find a dfs.key, which is not loaded now. */
bool protection_record_objects(const struct config *c, const char *dir, enum command_id part, bool has_key_file,
                               char why[PROTECTION_WHY_MAX]);
/* The same without a text. */
enum protection_lack { LACKS_NOTHING, LACKS_ONLY_KEY, LACKS_MORE };
enum protection_lack protection_record_lack(const struct config *c, const char *dir, enum command_id part);
/* The opposite, and it logs the objection. */
bool protection_record_admits(const struct config *c, const char *dir, enum command_id part);
/* Adds the protections that are enforced now, and with `forgets` removes those that are absent.  Logs a failure.  Returns false if
 * it could not begin, as while an earlier update of the directory hangs, and must be repeated. */
bool protection_record_update(const char *dir, enum command_id part, bool forgets);

#endif
