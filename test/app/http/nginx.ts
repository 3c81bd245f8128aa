import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

export const NGINX = ['nginx', '/usr/sbin/nginx'].find((program) => spawnSync(program, ['-v']).status === 0)

/** Starts nginx with the content of a `server` block and any `upstream` blocks. Returns a function that stops it. */
export async function startNginx(server: string, upstreams = ''): Promise<() => Promise<void>> {
  const directory = await mkdtemp(join(tmpdir(), 'holdfast-nginx-'))
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
  const http = `http { access_log off; ${paths.join(' ')} ${upstreams} server { ${server} } }`
  await writeFile(join(directory, 'nginx.conf'), `daemon off; master_process off; pid pid; events {} ${http}`)
  const nginx = spawn(NGINX!, ['-p', directory, '-c', 'nginx.conf', '-e', 'stderr'], { stdio: 'inherit' })
  const exited = once(nginx, 'exit')
  return async () => {
    nginx.kill('SIGKILL')
    await exited
    await rm(directory, { recursive: true })
  }
}
