/** Embeds a node in your process: `import { startNode } from 'holdfast/server'`. */
export { HoldfastError } from '../common/base/errors.js'
export type { LeveledLogger } from '../common/base/logger.js'
export type { Fatal } from '../common/base/ports.js'
export { type ForkResult, type ForkOptions, forkNode } from './offline/fork.js'
export { type RejoinResult, type RejoinOptions, rejoinNode } from './offline/rejoin.js'
export { type RestoreResult, type RestoreOptions, restoreNode } from './offline/restore.js'
export { type NodeOptions, type RunningNode, startNode } from './node/start.js'
