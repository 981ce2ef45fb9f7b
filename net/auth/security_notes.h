/* Weaknesses of the security configuration that do not stop the process: each is a warning in the log and a note in the status.
 * Whoever checks settings collects them in a struct of its own, and publishes it once those settings are in effect. */
#ifndef DFS_NET_AUTH_SECURITY_NOTES_H
#define DFS_NET_AUTH_SECURITY_NOTES_H

#include <stdint.h>

#define SECURITY_NOTES_MAX 24u
#define SECURITY_NOTE_BYTES 512u

/* Zeroed, it is empty. */
struct security_notes {
    uint32_t count;
    char list[SECURITY_NOTES_MAX][SECURITY_NOTE_BYTES];
};

enum security_notes_source { NOTES_OF_SETTINGS, NOTES_OF_TLS, NOTES_OF_PEERS, NOTES_SOURCES };

/* Copies one line that holds no secret, truncated to fit.  A duplicate is dropped; the last slot says that more were. */
void security_notes_add(struct security_notes *notes, const char *text);
/* Adds each of `more`. */
void security_notes_merge(struct security_notes *notes, const struct security_notes *more);

/* Replaces the notes of that source.  Any thread. */
void security_notes_publish(enum security_notes_source source, const struct security_notes *notes);
/* Copies the published notes of all sources.  Any thread. */
void security_notes_current(struct security_notes *out);

/* Says why the process would not start again as it runs now, in a clause without a secret; "" ends that.  Any thread. */
void security_obstacle_publish(const char *why);
/* Copies that clause.  Any thread. */
void security_obstacle_current(char out[SECURITY_NOTE_BYTES]);

#endif
