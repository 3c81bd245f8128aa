import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { packageRoot } from '../../src/common/process/package.js'

/** A user's project in a temporary folder. */
export class ProjectFolder {
  readonly path = realpathSync(mkdtempSync(join(tmpdir(), 'holdfast-project-')))

  /** Writes a file, and returns its absolute path. */
  write(name: string, content: string): string {
    const file = this.#prepare(name)
    writeFileSync(file, content)
    return file
  }

  /**
   * Installs the result of `npm pack`, and returns the path of its executable. To work offline, it links the declared
   * dependencies, and only those, from the checkout.
   */
  installHoldfast(): string {
    const pack = ['pack', '--ignore-scripts', '--silent', '--pack-destination', this.path]
    const archive = execFileSync('npm', pack, { cwd: packageRoot(), encoding: 'utf8' }).trim()
    const manifest = this.#prepare('node_modules/holdfast/package.json')
    execFileSync('tar', ['-xzf', join(this.path, archive), '--strip-components=1', '-C', dirname(manifest)])
    const { dependencies, optionalDependencies, bin } = JSON.parse(readFileSync(manifest, 'utf8'))
    for (const name of Object.keys({ ...dependencies, ...optionalDependencies })) {
      symlinkSync(join(packageRoot(), 'node_modules', name), this.#prepare(`node_modules/${name}`))
    }
    return join(dirname(manifest), bin.holdfast)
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
