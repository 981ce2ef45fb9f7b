/* Known ways to get replication wrong, so that the tests can show that their checker finds each.  Nothing in `dfs` sets one: only
 * a program that the tests link does, before main(). */
#ifndef DFS_VOLUME_ENGINE_INJECTED_BUGS_H
#define DFS_VOLUME_ENGINE_INJECTED_BUGS_H

enum injected_bug_kind {
    BUG_NONE,
    BUG_NO_GENERATION_CHECK,     /* a member takes writes of older generations */
    BUG_NO_SPOOL,                /* a filling member does not get the writes */
    BUG_RETURNED_REPLICA_SERVES, /* a copy that comes back answers at once */
    BUG_VACUUM_DROPS_TOMBSTONES, /* also those from behind the agreed cut, and it keeps no note of that */
    BUG_ROLLBACKS_FORGOTTEN,     /* nobody mends what a dead first server left half done */
    BUG_DIGEST_BLIND,            /* an overwrite does not take the old version off the digest */
};

extern enum injected_bug_kind injected_bug;

#endif
