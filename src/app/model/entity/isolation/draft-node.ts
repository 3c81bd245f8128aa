import { UndoLog } from '../delta/undo-log.js'
import { StateNode } from './state-proxy.js'

/**
 * The proxy handler for one container of the state while a reducer runs. It logs the values that the reducer
 * overwrites, from which the delta is derived.
 */
export class DraftNode extends StateNode {
  undoLog: UndoLog | null = null
  /**
   * Set when the validation after the reducer reaches this object. Reaching it again means that it is in two places.
   */
  isVisited = false

  protected override beforeChange(kind: 'set' | 'add' | 'delete' | 'clear', key: unknown, value?: unknown): void {
    this.undoLog ??= new UndoLog(this.target)
    if (kind === 'clear') this.undoLog.wasCleared = true
    else if (kind === 'delete') this.undoLog.onRemove(key)
    else this.undoLog.onSet(key, value)
  }
}
