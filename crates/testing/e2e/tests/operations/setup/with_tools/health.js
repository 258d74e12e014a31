// Prints the page at a URL, with the files that etcdctl would use.
const [ca, cert, key] = ["CACERT", "CERT", "KEY"].map((it) => require("fs").readFileSync(process.env[`ETCDCTL_${it}`]));
require("https").get(process.argv[2], { ca, cert, key, family: 4 }, (response) => response.pipe(process.stdout));
