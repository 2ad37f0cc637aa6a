#include "state/machine/level.h"

uint32_t machine_level_max(void)
{
    return MACHINE_LEVEL_1_0;
}

uint32_t machine_level_needed(Holdfastpb__Command__CommandCase command)
{
    return command == HOLDFASTPB__COMMAND__COMMAND_REPAIR ? MACHINE_LEVEL_1_0 : MACHINE_LEVEL_FIRST;
}
