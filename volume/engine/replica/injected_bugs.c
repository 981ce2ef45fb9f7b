/* Defines the variable that selects an injected bug. */
#include "volume/engine/injected_bugs.h"

enum injected_bug_kind injected_bug;
