// A build for browsers gets this file in place of the entry points for servers. It would otherwise publish the module that
// imports them, with any secret in it. No bundler can resolve this import, so the build fails and prints it.
import './a page imports server code, which would become public; use import type, and move shared values to a file of their own'
