/* Follows the security files on disk.  It takes a renewed certificate or a step of the cluster key's rotation without a signal, and
 * reports files with which the process would not start again (security_notes.h). */
#ifndef DFS_CONF_SECURITY_SECURITY_WATCH_H
#define DFS_CONF_SECURITY_SECURITY_WATCH_H

/* Names the cluster key file that is in effect, or "".  The path is copied.  Main thread. */
void security_watch_key_file(const char *path);
/* The same for the security file, which is in effect as it is now. */
void security_watch_settings_file(const char *path);
/* Whether that file has changed since the last such call, and then rested.  Main thread, which alone may read the settings. */
bool security_watch_take_change(void);
/* Says why a start would fail with the changed security file, or "".  Main thread. */
void security_watch_judge_settings(const char *why);
/* Starts a thread that runs until the process ends; does nothing if there are no such files.  Main thread, after any fork().  0 or
 * DFS_ENOTHREAD. */
int security_watch_start(void);

#endif
