/* Known ways to get replication wrong, so that the tests can show that their checker finds each.  Nothing in `dfs` sets one: only
 * a program that the tests link does, before main(). */
#ifndef DFS_VOLUME_ENGINE_MISTAKES_H
#define DFS_VOLUME_ENGINE_MISTAKES_H

enum mistake {
    MISTAKE_NONE,
    MISTAKE_NO_GENERATION_CHECK,     /* a member takes writes of older generations */
    MISTAKE_NO_SPOOL,                /* a filling member does not get the writes */
    MISTAKE_RETURNED_COPY_SERVES,    /* a copy that comes back answers at once */
    MISTAKE_VACUUM_DROPS_TOMBSTONES, /* also those from behind the agreed cut, and it keeps no note of that */
    MISTAKE_UNDOS_FORGOTTEN,         /* nobody mends what a dead first server left half done */
    MISTAKE_DIGEST_BLIND,            /* an overwrite does not take the old version off the digest */
};

extern enum mistake mistake_for_tests;

#endif
