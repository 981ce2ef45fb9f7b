/* The sentences that `dfs undo` has in common for buckets and file systems.  Main thread. */
#ifndef DFS_CLI_UNDO_UNDO_WORDS_H
#define DFS_CLI_UNDO_UNDO_WORDS_H

#include "cli/undo/undo_json.h"

/* Follows the address of one thing that an undo leaves alone. */
#define UNDO_WORDS_UNDONE                                                                                                          \
    "is left as it is, because its last change was an undo. To go further back, or to revert that undo, add -since.\n"

struct undo_words {
    char text[1024];
};

/* Such as " by the key 'cleaner'", or "" if the remover is unknown.  Control characters are escaped.  It may block, because it asks
 * this host for the name of a user. */
struct undo_words undo_words_of_remover(const struct undone *item);
/* A sentence with a space before it if the item has been displaced by an undo, and otherwise "". */
const char *undo_words_of_reversal(const struct tool_options *o, const struct undone *item);
/* What follows "The last run of removals under ADDRESS", without the full stop. */
struct undo_words undo_words_of_run(uint64_t since_s);
/* Says that `things` stay in the trash, then the advice, and then the command for the address since that time. */
void undo_say_left(const struct tool_options *o, const char *things, const char *advice, const char *address, uint64_t since_s,
                   bool overwrites);
/* How long the trash keeps `things`, as a sentence without its full stop.  0 ms: the gateway has not said. */
struct undo_words undo_words_of_retention(const char *things, uint64_t retention_ms);

#endif
