/** Embeds a node in your process: `import { startNode } from 'holdfast/server'`. */
export { HoldfastError } from '../common/base/errors.js'
export type { LeveledLogger } from '../common/base/logger.js'
export type { Fatal } from '../common/base/ports.js'
export { type Forked, type ForkOptions, forkNode } from './fork.js'
export { type Rejoined, type RejoinOptions, rejoinNode } from './rejoin.js'
export { type Restored, type RestoreOptions, restoreNode } from './restore.js'
export { type NodeOptions, type RunningNode, startNode } from './start.js'
