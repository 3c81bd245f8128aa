/**
 * Embeds a node in your process: `import { startNode } from 'holdfast-server'`.
 *
 * @module holdfast-server
 */

import '../common/process/server-package.js'

export { type NodeOptions, type RunningNode, startNode } from './node/start.js'
