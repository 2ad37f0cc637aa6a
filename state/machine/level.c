#include "state/machine/level.h"

#include "state/keyspace/compressed.h"

uint32_t machine_level_max(void)
{
    return MACHINE_LEVEL_INCIDENTS;
}

uint32_t machine_level_needed(Holdfastpb__Command__CommandCase command)
{
    if (command == HOLDFASTPB__COMMAND__COMMAND_INCIDENT)
        return MACHINE_LEVEL_INCIDENTS;
    return command_is_compressed(command) ? MACHINE_LEVEL_COMPRESSED : 1;
}
