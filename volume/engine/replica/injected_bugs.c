/* See mistakes.h. */
#include "volume/engine/injected_bugs.h"

enum injected_bug_kind injected_bug;
