import { UndoLog } from '../delta/undo-log.js'
import { StateNode } from './state-proxy.js'

/** The proxy handler that a reducer gets. It keeps the undo log from which the reducer's delta is derived. */
export class DraftNode extends StateNode {
  undoLog: UndoLog | null = null
  /** Whether the validation after the reducer has found this object. If it finds it again, that is an alias. */
  isVisited = false

  protected override beforeChange(kind: 'set' | 'add' | 'delete' | 'clear', key: unknown, value?: unknown): void {
    this.undoLog ??= new UndoLog(this.target)
    if (kind === 'clear') this.undoLog.wasCleared = true
    else if (kind === 'delete') this.undoLog.onRemove(key)
    else this.undoLog.onSet(key, value)
  }
}
