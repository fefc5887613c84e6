const moduleOf = (code: string): string => `data:text/javascript,${encodeURIComponent(code)}`;

/** Flags for a Node in which a package is not installed, whether it is imported or required. */
export function without(name: string): string[] {
  const reject = (code: string) =>
    `if (name === ${JSON.stringify(name)}) throw Object.assign(new Error("Cannot find " + name), { code: "${code}" });`;
  const hook = `export function resolve(name, context, next) { ${reject("ERR_MODULE_NOT_FOUND")} return next(name, context); }`;
  const setUp = `import Module from "node:module";
    Module.register(${JSON.stringify(moduleOf(hook))});
    const { require } = Module.prototype;
    Module.prototype.require = function (name) { ${reject("MODULE_NOT_FOUND")} return require.call(this, name); };`;
  return ["--no-warnings", "--import", moduleOf(setUp)];
}
