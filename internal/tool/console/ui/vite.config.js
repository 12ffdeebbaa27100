// Builds the application into the directory that package console embeds. The files have fixed names, which
// public/index.html refers to.
export default {
  build: {
    outDir: "../assets",
    emptyOutDir: true,
    license: { fileName: "THIRD_PARTY_LICENSES.txt" },
    rolldownOptions: {
      input: "src/main.tsx",
      output: { entryFileNames: "console.js", assetFileNames: "console[extname]" },
    },
  },
};
