/* Deliberate bugs, with which the tests show that their checkers detect each one.  They are not compiled into `dfs`: the Makefile
 * compiles the files that use these macros a second time for the tests, with DFS_INJECTED_BUGS.  Any thread. */
#ifndef DFS_NEEDLE_INJECTED_H
#define DFS_NEEDLE_INJECTED_H

/* Whether the test has chosen the bug whose constant has this name.  Only test programs define it. */
bool bug_is_injected(const char *constant);

/* Takes a constant of one of the headers *_bugs.h. */
#ifdef DFS_INJECTED_BUGS
#define INJECTED(bug) ((void)(bug), bug_is_injected(#bug))
#else
#define INJECTED(bug) ((void)(bug), false)
#endif

/* getenv() for a variable that would harm a real cluster.  Only those programs and the builds with sanitizers read it. */
#if defined(DFS_INJECTED_BUGS) || defined(DFS_DEBUG)
#define INJECTED_SETTING(variable) getenv(variable)
#else
#define INJECTED_SETTING(variable) NULL
#endif

#endif
