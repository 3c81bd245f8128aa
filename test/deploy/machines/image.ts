// Prepares the disk from which all machines boot. They have no way to the internet, so all downloads happen here.
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { root } from '../../conventions/project.js'
import { installBase, outputOf } from '../image/base.js'
import { guide } from '../lifecycle/guides.js'
import { Terminal } from '../lifecycle/terminal.js'

/** debootstrap does not resolve the virtual package through which Certbot depends on the second. */
const CERTBOT = ['certbot', 'python3-cffi-backend']
const PACKAGES = ['systemd-sysv', 'dbus', 'haproxy', 'openssh-server', 'curl', 'procps', ...CERTBOT, 'pebble']
/** The operator's packages and project. */
export const WORK_FOLDER = '/srv/work'
/** The commands of the guide that run on the image, and not on each machine. */
export const INSTALL_COMMANDS = ['2. Create the keys', '3. Start the machines'].map((step) =>
  guide('production', step).command('npm install'),
)

/** Pebble is the test server of Let's Encrypt. */
const PEBBLE = {
  listenAddress: '127.0.0.1:14000',
  managementListenAddress: '127.0.0.1:15000',
  certificate: '/etc/pebble.crt',
  privateKey: '/etc/pebble.key',
  httpPort: 80,
}
const FILES = {
  'etc/hosts': '127.0.0.1 localhost\n10.0.0.4 shop.example.com\n',
  'etc/machine-id': '',
  'etc/pebble.json': JSON.stringify({ pebble: PEBBLE }),
  'etc/letsencrypt/cli.ini': `server = https://${PEBBLE.listenAddress}/dir\nno-verify-ssl = true\n`,
  'root/.ssh/config': 'StrictHostKeyChecking accept-new\n',
  [`${WORK_FOLDER}/shop/package.json`]: '{ "type": "module" }',
}

/** Creates the folder `image`, with Debian, Node.js and the packed packages of this checkout. */
export async function buildMachineImage(image: string): Promise<void> {
  mkdirSync(image)
  await installBase(image, PACKAGES)
  for (const [path, text] of Object.entries(FILES)) {
    mkdirSync(dirname(join(image, path)), { recursive: true })
    writeFileSync(join(image, path), text)
  }
  const setUp = `
    ssh-keygen -t ed25519 -N '' -f /root/.ssh/id_ed25519
    cp /root/.ssh/id_ed25519.pub /root/.ssh/authorized_keys
    openssl req -x509 -noenc -subj /CN=pebble -out ${PEBBLE.certificate} -keyout ${PEBBLE.privateKey}`
  await outputOf('chroot', image, 'sh', '-ec', setUp)

  const work = join(image, WORK_FOLDER)
  const { pack } = await import(pathToFileURL(join(root, 'tools/lib/pack.mjs')).href)
  const [sdk] = await pack(root, work)
  const npm = {
    npm_config_prefix: join(image, 'usr/local'),
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
  }
  const terminal = new Terminal({ cwd: work, env: { ...process.env, ...npm }, log: join(work, 'install.log') })
  for (const command of INSTALL_COMMANDS) await terminal.run(command.replace('/opt/', `${image}/opt/`))
  await terminal.run(`npm install --prefix shop ${sdk} zod@4`)
}
