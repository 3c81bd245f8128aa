import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'

/** A user's project in a temporary folder. */
export class ProjectFolder {
  readonly path = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-project-')))

  /** Writes a file, and returns its absolute path. */
  write(name: string, content: string | Uint8Array): string {
    const file = this.#prepare(name)
    writeFileSync(file, content)
    return file
  }

  /** Creates a symbolic link. `target` is relative to the link's folder. */
  link(name: string, target: string): void {
    symlinkSync(target, this.#prepare(name))
  }

  remove(): void {
    rmSync(this.path, { recursive: true, maxRetries: 10 })
  }

  #prepare(name: string): string {
    const file = join(this.path, name)
    mkdirSync(dirname(file), { recursive: true })
    return file
  }
}
